package vat

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Relay is an object that forwards its calls to another object, which may change. Calls wait while there is none.
// Results bypass the relay, and calls on them can be pipelined.
//
// As many calls can wait as on a promise: see Limits.Pipelined and Limits.EmbargoBytes. Watch fires only when the
// relay itself closes.
//
// A relay works with capnpc-go clients. [ToClient] and [FromClient] convert other references.
type Relay struct {
	vat      *Vat
	cfg      RelayConfig
	membrane *session.Membrane             // for cfg.Context and cfg.Only, and nil without them; held while something refers to the relay
	why      atomic.Pointer[error]         // see Explain
	changed  atomic.Pointer[chan struct{}] // see AwaitHost; usually nil
	current  atomic.Pointer[engine.Switch] // while calls go to the object unchecked, and otherwise nil; set in turns
	onToken  func()                        // see stop.Relay; nil for most relays
	onCall   func()                        // the same
	actorFront

	inUse  context.Context // see Unused. Unlike a channel, it takes little memory until somebody waits
	endUse context.CancelFunc

	// These belong to the loop:
	object     *session.Object
	to         graph.Destination // held; nil if there is no object, and no call waits
	next       *gocapnp.Promise  // the promise that to refers to while calls wait for Connect; otherwise nil
	group      *flow.Group       // see SetGroup; usually nil
	bypass     graph.Destination // held; see stop.Relay; usually nil
	isFiltered bool              // only callbacks take the bypass
	promises   int               // that calls may still wait on
	isReleased bool              // nothing refers to the relay any more
	err        error             // of End; nil before
	ended      chan struct{}     // closed by End; nil unless somebody has watched the relay before
}

// RelayConfig configures a relay. All fields are optional.
type RelayConfig struct {
	// Name makes Vat.Waiting count the calls that wait for the relay. Several relays can share a name.
	Name string

	// HoldWhenLost makes calls wait as soon as the object is lost. Otherwise they fail until the owner of the relay
	// calls Hold, although they were never sent. The owner must still watch the object, and then call Hold and Connect.
	HoldWhenLost bool

	// OnWait is called when a call begins to wait for Connect, once per period without an object. It must not block.
	OnWait func()

	// Distribute chooses the object for each call, in place of Connect. It must not block. The relay borrows the
	// client.
	Distribute func() capnp.Client

	// Answer sends the calls of some interfaces, by their ids, to other objects. The function runs for each call, on a
	// new goroutine, and the relay releases its result. Don't change the map later.
	Answer map[uint64]func() capnp.Client

	// Context bounds the calls that the relay forwards. When it is done, they fail with its cause, and their methods
	// are canceled in any vat. To allow this, results come back through the relay. The relay itself closes only with
	// End, or with its vat.
	Context context.Context

	// Check returns an error to refuse a call, or nil. It must not block. It needs Context, and applies to the same
	// calls.
	Check func() error

	// Only lists the methods that the relay forwards. References in their parameters and results are narrowed as by
	// [Narrow], and revoked with Context. Only does not apply to the interfaces in Answer. Empty means all methods, and
	// no narrowing.
	Only []capnp.Method
}

// NewRelay returns a reference to a new relay, and the relay. Calls wait until Connect. If the reference is a capnpc-go
// client, the caller must release it. The relay closes with its vat.
func NewRelay[C ref.Kind](v *Vat) (C, *Relay) { return NewRelayWith[C](v, RelayConfig{}) }

// NewRelayWith is like [NewRelay], with settings.
func NewRelayWith[C ref.Kind](v *Vat, cfg RelayConfig) (C, *Relay) {
	x := &Relay{vat: v, cfg: cfg}
	x.inUse, x.endUse = context.WithCancel(context.Background())
	if cfg.Context != nil || len(cfg.Only) > 0 {
		x.membrane = x.newMembrane()
	}
	var c capnp.Client
	v.local.Loop.Run(func() {
		x.object = v.core.NewObject((*relayHost)(x))
		c = v.local.Client(x.object)
		v.relays[x] = struct{}{}
		if cfg.Name != "" {
			v.relayNames[x] = cfg.Name
		}
	})
	if v.ctx.Err() != nil { // endRelays may have run before x was added.
		x.End(rpc.ErrClosed)
	}
	return FromClient[C](v, c), x
}

// endRelays ends all relays with the vat.
func (v *Vat) endRelays() {
	var all []*Relay
	v.local.Loop.Run(func() { all = slices.Collect(maps.Keys(v.relays)) })
	for _, x := range all {
		x.End(rpc.ErrClosed)
	}
}

// Client returns another client for the relay, or null if nothing refers to it any more. The caller
// must release it.
func (x *Relay) Client() (c capnp.Client) {
	x.vat.local.Loop.Run(func() {
		if x.object.IsUsed() && !x.isReleased {
			c = x.vat.local.Client(x.object.Hold())
		}
	})
	return c
}

// Connect forwards calls to c: first the queued calls, in order, then new ones. It takes ownership of c. Call Hold
// first if the relay is connected. Connect and Hold must not be called concurrently.
func (x *Relay) Connect(c capnp.Client) {
	to := x.vat.local.Find(c)
	c.Release()
	x.change(func() {
		last, next := x.to, x.next
		x.to, x.next = nil, nil
		if next != nil { // Calls that wait come first: no other call is delivered before the end of the turn.
			next.Resolve(to.Hold())
		}
		if x.err != nil || to == session.Null {
			to.Release()
		} else {
			x.to = to
			x.openSwitch()
		}
		if last != nil {
			last.Release()
		}
	})
}

// Hold makes new calls wait for the next Connect. It returns the object that the relay was connected
// to, or null. The caller must release it.
func (x *Relay) Hold() (to capnp.Client) {
	x.change(func() {
		if x.next == nil && x.to != nil {
			to, x.to = x.vat.local.Client(x.to), nil
		}
	})
	return to
}

// change runs f in a turn, after all earlier calls have been forwarded.
func (x *Relay) change(f func()) {
	x.current.Load().CloseAndWait()
	x.vat.local.Loop.RunAfter(func() {
		x.closeSwitch()
		f()
	})
	x.notify()
}

// notify wakes the callers of AwaitHost.
func (x *Relay) notify() {
	if changed := x.changed.Swap(nil); changed != nil {
		close(*changed)
	}
}

// Explain sets why calls wait. Local callers whose contexts are done meanwhile see it in their errors. nil means that
// calls do not wait.
func (x *Relay) Explain(why error) {
	x.why.Store(&why)
	x.notify()
}

// End closes the relay, failing all queued and new calls with err. Only the first End counts. Calls that were forwarded
// continue: see RelayConfig.Context.
func (x *Relay) End(err error) {
	err = fault.ErrorOf(err)
	x.change(func() {
		if x.err != nil {
			return
		}
		to, next := x.to, x.next
		x.to, x.next, x.err = nil, nil, err
		delete(x.vat.relayNames, x)
		if x.ended != nil {
			close(x.ended)
		}
		if next != nil {
			next.Resolve(&graph.Broken{Err: fault.ExceptionOf(err)})
		}
		if to != nil {
			to.Release()
		}
		if bypass := x.bypass; bypass != nil {
			x.bypass = nil
			bypass.Release()
		}
	})
}

// AwaitCanceled waits until no call that the relay has forwarded can begin in any vat. Call it after
// RelayConfig.Context is done. It fails if a vat that has such calls does not answer.
func (x *Relay) AwaitCanceled(ctx context.Context) error {
	if x.cfg.Context == nil || x.cfg.Context.Err() == nil {
		return errors.New("vat: AwaitCanceled: RelayConfig.Context has not ended")
	}
	return x.vat.awaitSettled(ctx, func(settled func(error)) {
		x.membrane.Revoke(fault.ExceptionOf(context.Cause(x.cfg.Context)))
		x.membrane.WhenSettled(settled)
	})
}

// Unused returns a channel that is closed when nothing refers to the relay any more, and no call
// waits.
func (x *Relay) Unused() <-chan struct{} { return x.inUse.Done() }

// IsUnused reports whether the Unused channel is closed.
func (x *Relay) IsUnused() bool { return x.inUse.Err() != nil }
