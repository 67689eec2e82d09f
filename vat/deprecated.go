package vat

import (
	"context"
	"maps"

	"capnproto.org/go/capnp/v3"
)

// Before RelayConfig, a relay had these setters. They have to be called before anybody else has the relay. They stay because
// programs may use them, and can go with the next incompatible release.

// Deprecated: Use RelayConfig.Name.
func (x *Relay) Report(name string) {
	x.vat.local.Loop.Run(func() { x.vat.relayNames[x] = name })
}

// Deprecated: Use RelayConfig.HoldWhenLost.
func (x *Relay) HoldWhenLost() { x.cfg.HoldWhenLost = true }

// Deprecated: Use RelayConfig.Distribute.
func (x *Relay) Distribute(choose func() capnp.Client) { x.cfg.Distribute = choose }

// Deprecated: Use RelayConfig.Answer.
func (x *Relay) Answer(interfaceID uint64, by func() capnp.Client) {
	answer := map[uint64]func() capnp.Client{interfaceID: by}
	maps.Copy(answer, x.cfg.Answer) // The first function for an interface counts.
	x.cfg.Answer = answer
}

// Deprecated: Use RelayConfig.Context.
func (x *Relay) Bind(ctx context.Context) {
	x.cfg.Context = ctx
	x.membrane = x.newMembrane()
}
