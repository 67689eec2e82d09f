package vat

import (
	"context"

	"capnproto.org/go/capnp/v3"
)

// Before RelayConfig, a relay had these setters. They have to be called before anybody else has the relay. They stay because
// programs may use them, and can go with the next incompatible release.

// Deprecated: Use RelayConfig.Name.
func (x *Relay) Report(name string) { x.impl().Report(name) }

// Deprecated: Use RelayConfig.HoldWhenLost.
func (x *Relay) HoldWhenLost() { x.impl().HoldWhenLost() }

// Deprecated: Use RelayConfig.Distribute.
func (x *Relay) Distribute(choose func() capnp.Client) { x.impl().Distribute(choose) }

// Deprecated: Use RelayConfig.Answer.
func (x *Relay) Answer(interfaceID uint64, by func() capnp.Client) { x.impl().Answer(interfaceID, by) }

// Deprecated: Use RelayConfig.Context.
func (x *Relay) Bind(ctx context.Context) { x.impl().Bind(ctx) }
