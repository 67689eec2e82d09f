package relay

import (
	"context"
	"maps"
	"slices"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/collector"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/narrow"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/shutdown"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Table holds the relays of one vat.
type Table struct {
	core   *session.Core
	local  *engine.Engine
	stop   *shutdown.Sequence
	guards *narrow.Table
	closed context.Context // done when the vat closes

	// These belong to the loop:
	relays  map[*Relay]struct{} // in use
	imports collector.Pacer     // of durable relays
}

// Init prepares t for use. It isn't a constructor, because core and stop are created with methods of t as hooks.
func (t *Table) Init(closed context.Context, core *session.Core, local *engine.Engine, stop *shutdown.Sequence, guards *narrow.Table) {
	*t = Table{core: core, local: local, stop: stop, guards: guards, closed: closed, relays: map[*Relay]struct{}{}}
}

// New adds a relay. The caller must release the reference.
func (t *Table) New(cfg Config) (ref.Ref, *Relay) {
	x := &Relay{cfg: cfg, name: cfg.Name, moves: new(moves)}
	x.isShared.Store(true)
	t.add(x)
	return t.refTo(x.source.Object), x
}

// refTo returns a reference to d, or null if d is nil. It takes ownership of d. The caller must release the result.
func (t *Table) refTo(d graph.Destination) ref.Ref {
	if d == nil {
		return ref.Ref{}
	}
	return engine.Wrap[ref.Ref](engine.NewOwnedRef(t.local, d))
}

// add completes a new relay. The caller owns a hold on its object.
func (t *Table) add(x *Relay) {
	x.table, x.source.Object = t, t.core.NewObject((*relayHost)(x))
	x.source.Label, x.source.Object.Route = x.cfg.Label, x.cfg.Route
	if x.cfg.Context != nil || len(x.cfg.Only) > 0 {
		x.membrane = x.newMembrane()
	}
	t.local.Loop.Later((*adding)(x))
	if t.closed.Err() != nil { // Close may have run before x was added.
		x.End(rpc.ErrClosed)
	}
}

// adding is a relay's first event.
type adding Relay

func (x *adding) Handle() { x.table.relays[(*Relay)(x)] = struct{}{} }

// Close ends all relays with the vat.
func (t *Table) Close() {
	var all []*Relay
	t.local.Loop.Run(func() { all = slices.Collect(maps.Keys(t.relays)) })
	for _, x := range all {
		x.End(rpc.ErrClosed)
	}
}

// EachNamed calls f for each relay with a name, with the number of its waiting calls and their reason. It runs in a turn.
func (t *Table) EachNamed(f func(name string, calls int, why error)) {
	for x := range t.relays {
		if x.name == "" {
			continue
		}
		calls := 0
		if x.next != nil {
			calls = x.next.Waiting()
		}
		f(x.name, calls, (*relayHost)(x).Waits())
	}
}

// Of returns the relay whose object is o, or nil if o is another kind of object.
func Of(o *session.Object) *Relay {
	h, _ := o.Host.(*relayHost)
	return (*Relay)(h)
}

// Behind follows relays from o, which may be nil, to a grant's relay or to the last object in this vat. It runs in a turn.
func Behind(o *session.Object) (*session.Object, *capability.Grant) {
	for i := 0; o != nil && i < session.MaxRelays; i++ {
		relay, isRelay := o.Host.(*relayHost)
		if !isRelay || relay.to == nil {
			break
		}
		if grant, isGrant := relay.cfg.Context.(*capability.Grant); isGrant {
			return o, grant
		}
		next, isLocal := session.Behind(relay.to, nil).(*session.Object)
		if !isLocal {
			break
		}
		o = next
	}
	return o, nil
}
