package engine

import (
	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// This file ends the subscriptions of a reconnecting reference that has moved to another object: see follow.Unsubscribe.

var (
	leftMethod = rpc.Method{Interface: capability.LeftID}

	errLeft = &rpc.Exception{Type: rpc.Disconnected, Reason: "the name leads to another object now"}
)

// leaveEarlier runs in place of leftMethod. Local calls count only if they came through a relay.
func (m *Incoming) leaveEarlier() {
	for _, work := range m.binding.box.Running() {
		x := callOf(work)
		if x == nil || x == m || x.call.From != m.call.From || x.call.From == nil && x.call.Relays == 0 {
			continue
		}
		x.mu.Lock()
		x.isLeft = true
		x.mu.Unlock()
		x.endIfLeft()
	}
}

// endIfLeft fails m once it is known both to be long-lived, and to have been left.
func (m *Incoming) endIfLeft() {
	m.mu.Lock()
	isLeft := m.isLeft
	m.mu.Unlock()
	if isLeft && m.lifetime.Load() == longLived {
		m.failEarly(errLeft)
		m.interrupt(errLeft)
	}
}
