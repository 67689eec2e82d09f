package narrow

import (
	"errors"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// This file sends and dispatches the calls for permits and branches. All of it runs in turns.

// The ordinals of the methods for permits and branches in vatnet.Narrowing.
const (
	gateMethod uint16 = iota + 2
	adoptMethod
	withdrawMethod
	renewMethod
	finishMethod
	revokeParentMethod
	closingMethod
	exposeMethod
)

// dispatch runs a method for permits or branches.
func (p *peer) dispatch(c *session.Call, params capnp.Struct) error {
	if p.table.isClosing { // It has forgotten the permits that it has lent on.
		return session.ErrShutdown
	}
	switch c.Method.Ordinal {
	case gateMethod:
		return p.answerGate(c, vatnet.Narrowing_gate_Params(params))
	case adoptMethod:
		return p.answerAdopt(c, vatnet.Narrowing_adopt_Params(params))
	case withdrawMethod:
		return p.answerWithdraw(c, vatnet.Narrowing_withdraw_Params(params))
	case renewMethod:
		return p.answerRenew(c, vatnet.Narrowing_renew_Params(params))
	case finishMethod:
		return p.answerFinish(c)
	case revokeParentMethod:
		return p.answerRevokeParent(c, vatnet.Narrowing_revokeParent_Params(params))
	case closingMethod:
		return p.answerClosing(c, vatnet.Narrowing_closing_Params(params))
	case exposeMethod:
		return p.answerExpose(c, vatnet.Narrowing_expose_Params(params))
	}
	return capnp.Unimplemented("unimplemented")
}

// newContent returns the parameters or results of any of these methods. Their first pointer is capability 0 if hasCap is set. write may be nil.
func newContent(hasCap bool, write func(capnp.Struct) error) (*wire.Content, error) {
	content, s, err := wire.NewContent(capnp.ObjectSize{DataSize: 32, PointerCount: 3})
	if err != nil {
		return nil, err
	}
	if hasCap {
		err = s.SetPtr(0, capnp.NewInterface(s.Segment(), 0).ToPtr())
	}
	if write != nil {
		err = errors.Join(err, write(s))
	}
	if err != nil {
		content.Release()
		return nil, err
	}
	return content, nil
}

// callVat calls the peer's vat, and then done, perhaps at once. It borrows object, which may be nil. The caller must pass the result to
// release or firstResult.
func callVat(
	s *session.Session, ordinal uint16, write func(capnp.Struct) error, object graph.Destination, done func(capnp.Struct, error),
) *session.Response {
	content, err := newContent(object != nil, write)
	if err != nil {
		done(capnp.Struct{}, err)
		return nil
	}
	call := &session.Call{Method: rpc.Method{Interface: vatnet.Narrowing_TypeID, Ordinal: ordinal}, Content: content, Size: content.Size()}
	if object != nil {
		call.Caps = []graph.Destination{object.Hold()}
	}
	return s.CallVat(call, func(r *session.Response) {
		if failure := r.Failure(); failure != nil {
			done(capnp.Struct{}, failure)
		} else {
			done(rootOf(r.Content()))
		}
	})
}

func release(r *session.Response) {
	if r != nil {
		r.Release()
	}
}

// firstResult releases r, and returns the capability that it is going to have, or nil if its call couldn't be sent.
func firstResult(r *session.Response) graph.Destination {
	defer release(r)
	if r == nil || r.Failure() != nil {
		return nil
	}
	return r.At(rpc.PathOf(0))
}

// rootOf returns the struct in content, which may be nil.
func rootOf(content rpc.Content) (capnp.Struct, error) {
	c, ok := content.(*wire.Content)
	if !ok {
		return capnp.Struct{}, nil
	}
	root, err := c.Message().Root()
	return root.Struct(), err
}

// returnResults returns c. It takes ownership of gate. gate and write may be nil.
func returnResults(c *session.Call, gate graph.Destination, write func(capnp.Struct) error) error {
	var caps []graph.Destination
	if gate != nil {
		caps = append(caps, gate)
	}
	content, err := newContent(gate != nil, write)
	if err != nil {
		graph.ReleaseAll(caps)
		return err
	}
	c.Results.Return(content, content.Size(), caps)
	return nil
}

// conclude ends a call without results.
func conclude(c *session.Call, err error) {
	if err != nil {
		c.Results.Fail(fault.ExceptionOf(err))
	} else {
		c.Results.Return(nil, 0, nil)
	}
}

func vatID(s *session.Session) transport.VatID { return transport.VatID(s.Peer()) }

// after calls f in a turn, unless the vat has closed by then.
func (t *Table) after(d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() {
		if t.closed.Err() == nil {
			t.local.Loop.Do(turns.Func(f))
		}
	})
}
