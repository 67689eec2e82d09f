package relay

import (
	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/ref"
)

// This file has the methods for the relays of durable objects. A call on such an object passes two, one at its caller and one at its host,
// and a program may call another object with each request. So these methods don't wait for the vat's loop. They take
// effect in order, and before all later calls through the relay. The owner must not create references or change the target concurrently.
//
// Changing a relay's target has to wait for the calls that are passing it. But most of these relays change only before their first
// reference exists, and after their last one is gone. Then it suffices to queue the change.

// DurableConfig configures a durable object's relay. All fields are optional.
type DurableConfig struct {
	// These are as in Config.
	HoldWhenLost bool
	OnWait       func()
	Label        capability.Label
	Answer       map[uint64]func() ref.Ref

	// ReportAs is the name under which Vat.Waiting counts the relay's calls. Unlike with Config.Name, relays with the same
	// name don't share a limit for their messages.
	ReportAs string

	// Actor returns the actor that the relay stands for, or nil while the object is evicted. It lets vat.Stop and vat.Restart accept
	// references to the relay.
	Actor func() *host.Host
}

// NewDurable returns a new relay, which is retained once.
func (t *Table) NewDurable(cfg DurableConfig) *Relay {
	x := &Relay{cfg: Config{HoldWhenLost: cfg.HoldWhenLost, OnWait: cfg.OnWait, Answer: cfg.Answer, Label: cfg.Label}, name: cfg.ReportAs, actor: cfg.Actor}
	t.add(x)
	return x
}

// Retain keeps x in use until Release. It reports false if nothing refers to x anymore, which is final.
func (x *Relay) Retain() bool {
	for n := x.retains.Load(); n != released; n = x.retains.Load() {
		if x.retains.CompareAndSwap(n, n+1) {
			x.table.local.Loop.Later((*retaining)(x))
			return true
		}
	}
	return false
}

// Release undoes Retain.
func (x *Relay) Release() { x.table.local.Loop.Later((*releasing)(x)) }

// Ref returns a new reference to x, which the caller must have retained.
func (x *Relay) Ref() ref.Ref { return x.newRef(false) }

// ResultRef is like Ref, for a method's results. The reference is released when they are sent.
func (x *Relay) ResultRef() ref.Ref { return x.newRef(true) }

func (x *Relay) newRef(isResult bool) ref.Ref {
	x.isShared.Store(true)
	return engine.As[ref.Ref](nil, x.source.NewRef(x.table.local, isResult))
}

// ConnectResult is like Connect for the result of a call on via, and takes ownership of the result. If the call fails, failed
// gets its error, and must not block.
func (x *Relay) ConnectResult(result, via ref.Ref, failed func(error)) {
	r := engine.RefIn(result)
	x.source.ExpectHostOf(engine.RefIn(via))
	x.apply(&connecting{x, r.Lend(), r, failed})
}

// Disconnect is like Hold, but releases the object.
func (x *Relay) Disconnect() { x.change((*disconnecting)(x).Handle) }

// Discard is like Disconnect for a relay that nothing refers to, and doesn't wait until its last calls have reached the object.
func (x *Relay) Discard() { x.table.local.Loop.Later((*disconnecting)(x)) }

func (x *Relay) apply(e *connecting) {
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
	to := x.to.Take(x.table.local)
	if host := session.HostOf(to); host != nil && x.moves == nil {
		x.table.imports.Add(string(host.Peer()))
	}
	if x.moves != nil && x.onToken == nil && to != session.Null {
		x.leadTo(to)
	}
	x.connect(to)
	if x.result != nil {
		x.result.ReleaseWhenResolved(x.failed)
	}
}
