package relay

import (
	"context"
	"maps"

	"capnproto.org/go/capnp/v3"
)

// Report implements the deprecated vat.Relay.Report.
func (x *Relay) Report(name string) {
	x.table.local.Loop.Run(func() { x.name = name })
}

// HoldWhenLost implements the deprecated vat.Relay.HoldWhenLost.
func (x *Relay) HoldWhenLost() { x.cfg.HoldWhenLost = true }

// Distribute implements the deprecated vat.Relay.Distribute.
func (x *Relay) Distribute(choose func() capnp.Client) { x.cfg.Distribute = choose }

// Answer implements the deprecated vat.Relay.Answer.
func (x *Relay) Answer(interfaceID uint64, by func() capnp.Client) {
	answer := map[uint64]func() capnp.Client{interfaceID: by}
	maps.Copy(answer, x.cfg.Answer) // The first function for an interface counts.
	x.cfg.Answer = answer
}

// Bind implements the deprecated vat.Relay.Bind.
func (x *Relay) Bind(ctx context.Context) {
	x.cfg.Context = ctx
	x.membrane = x.newMembrane()
}
