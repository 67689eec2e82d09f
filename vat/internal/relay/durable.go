package relay

import (
	"github.com/vatwork/vatwork/internal/capability/relays"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/ref"
)

// durable implements relays.Relay. Changing a relay's target has to wait for the calls that are passing it. But most relays of durable
// objects change only before their first reference exists, and after their last one is gone. Then it suffices to queue the change.
type durable struct{ *Relay }

// NewDurable implements relays.New.
func (t *Table) NewDurable(cfg relays.Config) relays.Relay[ref.Ref] {
	x := &Relay{cfg: Config{HoldWhenLost: cfg.HoldWhenLost, OnWait: cfg.OnWait, Answer: cfg.Answer}, name: cfg.ReportAs, actor: cfg.Actor}
	x.source.Label = cfg.Label
	t.add(x)
	return durable{x}
}

func (x durable) Retain() bool {
	for n := x.retains.Load(); n != released; n = x.retains.Load() {
		if x.retains.CompareAndSwap(n, n+1) {
			x.table.local.Loop.Later((*retaining)(x.Relay))
			return true
		}
	}
	return false
}

func (x durable) Release() { x.table.local.Loop.Later((*releasing)(x.Relay)) }

func (x durable) Ref() ref.Ref       { return x.newRef(false) }
func (x durable) ResultRef() ref.Ref { return x.newRef(true) }

func (x durable) newRef(isResult bool) ref.Ref {
	x.isShared.Store(true)
	return engine.As[ref.Ref](nil, x.source.NewRef(x.table.local.Engine, isResult))
}

func (x durable) Connect(to ref.Ref) {
	x.apply(&connecting{Relay: x.Relay, to: engine.RefIn(to).Lend()})
}

func (x durable) ConnectResult(result, via ref.Ref, failed func(error)) {
	r := engine.RefIn(result)
	x.source.ExpectHostOf(engine.RefIn(via))
	x.apply(&connecting{x.Relay, r.Lend(), r, failed})
}

func (x durable) Disconnect() { x.change((*disconnecting)(x.Relay).Handle) }
func (x durable) Discard()    { x.table.local.Loop.Later((*disconnecting)(x.Relay)) }

func (x durable) apply(e *connecting) {
	if x.isShared.Load() {
		x.change(e.Handle)
	} else {
		x.table.local.Loop.Later(e)
	}
}

// The events of a durable relay.
type (
	retaining     Relay
	releasing     Relay
	disconnecting Relay

	connecting struct {
		*Relay
		to     engine.Loan
		result *engine.Ref // nil unless the event is from ConnectResult
		failed func(error)
	}
)

func (x *retaining) Handle() {
	x.source.Object.Hold()
	x.retains.Add(-1)
}

func (x *releasing) Handle() { x.source.Object.Release() }

func (x *disconnecting) Handle() {
	(*Relay)(x).closeSwitch()
	if to := (*Relay)(x).disconnect(); to != nil {
		to.Release()
	}
}

func (x *connecting) Handle() {
	to := x.to.Take(x.table.local.Engine)
	if host := session.HostOf(to); host != nil {
		x.table.imports.Add(string(host.Peer()))
	}
	x.connect(to)
	if x.result != nil {
		x.result.ReleaseWhenResolved(x.failed)
	}
}
