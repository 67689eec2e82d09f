package vat

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/internal/limit/budget"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A guard checks the calls on a narrowed reference: it is the host's part of Narrow. It belongs to the loop.
type guard struct {
	terms
	vat      *Vat
	id       string
	by       transport.VatID // the vat that called Narrow
	only     methodSet       // nil for all
	membrane *session.Membrane
	expiry   *time.Timer // nil without an end

	isRevoked bool

	called uint64    // calls so far
	fullAt time.Time // when the bucket of takeToken is full again
}

const maxNarrowed = 32 // times that a reference can be narrowed in a chain; beyond: vat.Narrow fails

var (
	errRevoked = fault.ExceptionOf(Revoked)
	errExpired = fault.ExceptionOf(fmt.Errorf("%w: it has expired", Revoked))
)

// narrow returns a narrowed reference to object, and the id of its guard, in a turn. from is the session that asks, or nil. The caller must
// release the reference.
func (v *Vat) narrow(object graph.Destination, t terms, from *session.Session) (graph.Destination, string, error) {
	depth := 0
	if broken, ok := session.Behind(object, func(*session.Membrane) { depth++ }).(*graph.Broken); ok {
		return nil, "", fault.ErrorOf(broken.Err)
	}
	if depth >= maxNarrowed {
		return nil, "", fmt.Errorf("the reference was narrowed %d times already: more is not allowed", depth)
	}
	if v.ctx.Err() != nil {
		return nil, "", rpc.ErrClosed
	}
	g := &guard{terms: t, vat: v, id: rand.Text(), by: v.ID(), only: newMethodSet(t.methods), membrane: v.core.NewMembrane()}
	size := 2048 + 512*len(t.methods) // an estimate of its memory
	var share *budget.Share
	if from != nil {
		g.by, share = transport.VatID(from.Peer()), from.Share()
	}
	if !share.Take(size) {
		return nil, "", v.core.Overloaded("PeerBytes", v.core.Limits().PeerBytes, "narrowed references of one peer, beside the memory of the others")
	}
	if !t.until.IsZero() {
		g.expiry = time.AfterFunc(time.Until(t.until), func() { v.local.Loop.Do(turns.Func(func() { g.revoke(errExpired) })) })
	}
	g.membrane.Owner, g.membrane.Check = g, g.check
	g.membrane.Unused = func() {
		g.revoke(errRevoked)
		delete(v.guards, g.id) // not earlier: a repeated Revoke waits for calls at other vats, too
		share.Add(-size)
	}
	v.guards[g.id] = g
	defer g.membrane.Release()
	return g.membrane.Gate(object), g.id, nil
}

func (g *guard) revoke(why error) {
	g.isRevoked = true
	if g.expiry != nil {
		g.expiry.Stop()
	}
	g.membrane.Revoke(why)
}

// endGuards revokes all narrowed references with the vat.
func (v *Vat) endGuards() {
	v.local.Loop.Run(func() {
		for _, g := range v.guards {
			g.revoke(rpc.ErrClosed)
		}
	})
}

// check implements session.Membrane.Check.
func (g *guard) check(c *session.Call, isCallback bool) error {
	if g.expiry != nil && !time.Now().Before(g.until) { // The timer may be late.
		return errExpired
	}
	g.vat.dropClients(c)
	if isCallback || isAlwaysAllowed(c) {
		return nil
	}
	if err := g.only.check(c.Method); err != nil {
		return err
	}
	if g.calls != 0 && g.called == g.calls {
		return fault.ExceptionOf(fmt.Errorf("%w: its calls are used up: it allows %d", Forbidden, g.calls))
	}
	if g.perSecond != 0 && !g.takeToken(time.Now()) {
		return &rpc.Exception{Type: rpc.Overloaded, Reason: fmt.Sprintf("the reference allows %d calls a second", g.perSecond)}
	}
	g.called++
	return nil
}

// isAlwaysAllowed reports whether narrowed references pass c without counting it. Such calls run no method, and affect
// only the caller's own calls.
func isAlwaysAllowed(c *session.Call) bool {
	switch c.Method {
	case rpc.Method{Interface: capability.Barrier.InterfaceID, Ordinal: capability.Barrier.MethodID}:
		return true
	case rpc.Unsubscribe:
		return c.Route != 0
	}
	return capability.BuiltinOf(c.Method.Interface).OnlyAsks()
}

// takeToken takes a token from a bucket that holds perSecond of them, and refills in a second. It reports false if the bucket is empty.
func (g *guard) takeToken(now time.Time) bool {
	fullAt := g.fullAt
	if fullAt.Before(now) {
		fullAt = now
	}
	fullAt = fullAt.Add(time.Second / time.Duration(g.perSecond))
	if fullAt.Sub(now) > time.Second {
		return false
	}
	g.fullAt = fullAt
	return true
}

// dropClients removes the clients that a local caller with capnpc-go's code has put into the parameters of c, in a turn. A local method would
// get them in place of their gates.
func (v *Vat) dropClients(c *session.Call) {
	if content, ok := c.Content.(*wire.Content); ok && len(c.Caps) > 0 {
		table := content.Message().CapTable()
		for i := range table.Len() {
			v.local.After(turns.Func(table.At(i).AddRef().Release)) // The last release may block.
		}
		table.Reset()
	}
}

// A methodSet has the methods that a narrowed reference allows. nil allows all.
type methodSet map[rpc.Method]bool

func newMethodSet(all []capnp.Method) methodSet {
	if len(all) == 0 {
		return nil
	}
	set := make(methodSet, len(all))
	for _, m := range all {
		set[rpc.Method{Interface: m.InterfaceID, Ordinal: m.MethodID}] = true
	}
	return set
}

// persistentID is the interface Persistent of persistent.capnp. A reference that it saves would be neither narrowed nor revoked.
const persistentID = 0xc8cb212fcd9f5691

var (
	errForbidden = fault.ExceptionOf(fmt.Errorf("%w: it was narrowed to other methods", Forbidden))
	errNoSaving  = fault.ExceptionOf(fmt.Errorf("%w: a narrowed reference can't be saved; save the original one with saved.Only", Forbidden))
)

func (s methodSet) check(m rpc.Method) error {
	switch {
	case m.Interface == persistentID:
		return errNoSaving
	case s == nil, s[m]:
		return nil
	}
	return errForbidden
}

// answerNarrowing implements session.Config.Narrow.
func (v *Vat) answerNarrowing(c *session.Call, object graph.Destination) {
	if err := v.dispatchNarrowing(c, object); err != nil {
		c.Results.Fail(fault.ExceptionOf(err))
	}
}

// dispatchNarrowing runs the method of vatnet.Narrowing that c calls on object.
func (v *Vat) dispatchNarrowing(c *session.Call, object graph.Destination) (err error) {
	const narrow, revoke = 0, 1 // ordinals in vatnet.capnp
	var params capnp.Ptr
	if content, ok := c.Content.(*wire.Content); ok {
		if params, err = content.Message().Root(); err != nil {
			return err
		}
	}
	switch {
	case c.Method.Ordinal == narrow && len(c.Caps) == 1 && graph.End(c.Caps[0]) == object:
		return v.answerNarrow(c, object, vatnet.Narrowing_narrow_Params(params.Struct()))
	case c.Method.Ordinal == revoke:
		return v.answerRevoke(c, vatnet.Narrowing_revoke_Params(params.Struct()))
	}
	return capnp.Unimplemented("unimplemented")
}

func (v *Vat) answerNarrow(c *session.Call, object graph.Destination, p vatnet.Narrowing_narrow_Params) error {
	t, err := readTerms(p)
	if err != nil {
		return err
	}
	content, s, err := wire.NewContent(capnp.ObjectSize{PointerCount: 3})
	if err != nil {
		return err
	}
	narrowed, id, err := v.narrow(object, t, c.From)
	if err != nil {
		return err
	}
	results := vatnet.Narrowing_narrow_Results(s)
	if err := errors.Join(s.SetPtr(0, capnp.NewInterface(s.Segment(), 0).ToPtr()), results.SetHost(string(v.ID())), results.SetId(id)); err != nil {
		narrowed.Release()
		return err
	}
	c.Results.Return(content, content.Size(), []graph.Destination{narrowed})
	return nil
}

func (v *Vat) answerRevoke(c *session.Call, p vatnet.Narrowing_revoke_Params) error {
	if host, _ := p.Host(); host != string(v.ID()) {
		return fmt.Errorf("the call has reached the vat %s, which is not the host", v.ID())
	}
	id, err := p.Id()
	if err != nil {
		return err
	}
	v.revokeGuard(id, func(err error) {
		if err != nil {
			c.Results.Fail(fault.ExceptionOf(unconfirmed(err)))
		} else {
			c.Results.Return(nil, 0, nil)
		}
	})
	return nil
}

// revokeGuard revokes a narrowed reference, in a turn, and reports whether it was in force. It calls settled as
// session.Membrane.WhenSettled does.
func (v *Vat) revokeGuard(id string, settled func(error)) (found bool) {
	g := v.guards[id]
	if g == nil {
		settled(nil)
		return false
	}
	found = !g.isRevoked
	g.revoke(errRevoked)
	g.membrane.WhenSettled(settled)
	return found
}

// awaitSettled runs revoke in a turn, and waits until it has called settled, and the contexts of the revoked calls have ended.
func (v *Vat) awaitSettled(ctx context.Context, revoke func(settled func(error))) error {
	done := make(chan error, 1)
	v.local.Loop.Run(func() { revoke(func(err error) { done <- err }) })
	v.local.Loop.RunAfter(func() {}) // This vat's methods are canceled after that turn, and not in it.
	if len(done) > 0 {               // even if ctx has ended
		return unconfirmed(<-done)
	}
	select {
	case err := <-done:
		return unconfirmed(err)
	case <-ctx.Done():
		return unconfirmed(context.Cause(ctx))
	case <-v.Done():
		return unconfirmed(ErrClosed)
	}
}

func unconfirmed(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("new calls are refused, but the object's host has not confirmed that earlier ones are canceled: %w", fault.ErrorOf(err))
}

// A Narrowed describes a result of [Narrow] whose calls a vat checks.
type Narrowed struct {
	ID      string            // a secret, for Vat.RevokeNarrowed
	By      transport.VatID   // the vat that called Narrow
	Holders []transport.VatID // peers that hold it, or a reference obtained through it
	Methods []string          // as named by By; empty means all
	Expires time.Time         // zero means never
}

// Narrowed returns the narrowed references that v checks, sorted by ID.
func (v *Vat) Narrowed() (all []Narrowed) {
	_, holders := v.holders()
	v.local.Loop.Run(func() {
		for _, g := range v.guards {
			if g.isRevoked {
				continue
			}
			n := Narrowed{ID: g.id, By: g.by, Holders: holders[g], Expires: g.until}
			for _, m := range g.methods {
				n.Methods = append(n.Methods, m.MethodName)
			}
			all = append(all, n)
		}
	})
	slices.SortFunc(all, func(a, b Narrowed) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// RevokeNarrowed is like Grant.Revoke, for the vat that checks the reference. It reports whether there was one with
// this id.
func (v *Vat) RevokeNarrowed(id string) (found bool) {
	if err := v.awaitSettled(context.Background(), func(settled func(error)) { found = v.revokeGuard(id, settled) }); err != nil {
		v.log.Warn("a narrowed reference was revoked", "err", err)
	}
	return found
}
