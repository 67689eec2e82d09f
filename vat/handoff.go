package vat

import (
	"math/bits"
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A HandoffEvent is the end of a handoff, as its recipient sees it.
type HandoffEvent struct {
	Introducer transport.VatID // the vat that passed the capability on
	Host       transport.VatID // the vat that has the object
	Nonce      [16]byte        // identifies the handoff in its messages, see package trace
	Began, At  time.Time
	Err        error // why calls do not go to the host; nil if they do

	// IsBroken is true if calls on the capability fail. Otherwise, if Err is set, they go through
	// the introducer.
	IsBroken bool

	// Metadata is the metadata of the latest call on the capability, and empty before the first call.
	Metadata map[string]string
}

// onHandoff returns the session.Config.OnHandoff that calls report after a handoff, or nil if report is nil.
func (v *Vat) onHandoff(report func(HandoffEvent)) func(*rpc.Contact, *rpc.CallContext) func(session.HandoffResult, error) {
	if report == nil {
		return nil
	}
	return func(c *rpc.Contact, caller *rpc.CallContext) func(session.HandoffResult, error) {
		begun := HandoffEvent{Introducer: transport.VatID(c.Introducer), Host: transport.VatID(c.Host), Nonce: c.Nonce, Began: time.Now()}
		if caller != nil {
			begun.Metadata = mapOf(caller.Metadata)
		}
		return func(result session.HandoffResult, err error) {
			e := begun
			e.At, e.Err, e.IsBroken = time.Now(), err, result == session.HandoffBroken
			v.local.After(turns.Func(func() { report(e) }))
		}
	}
}

// Handoffs counts the handoffs to a vat by how they ended.
type Handoffs struct {
	Accepted uint64 // their calls go to the host
	Vine     uint64 // the host could not be reached, or refused: their calls still go through the introducer
	Broken   uint64 // neither way worked: their calls fail
}

// Handoffs returns how the handoffs to v have ended so far.
func (v *Vat) Handoffs() (h Handoffs) {
	v.local.Loop.Run(func() {
		n := v.core.Handoffs()
		h = Handoffs{n[session.HandoffAccepted], n[session.HandoffRelayed], n[session.HandoffBroken]}
	})
	return h
}

// logRefusal logs, in a turn, that a peer asked for a capability meant for another vat. A peer can
// repeat that as often as it likes, so the log gets the first 16 and then fewer and fewer.
func (v *Vat) logRefusal(peer, introducer rpc.VatID, err error) {
	if v.refusals++; v.refusals <= 16 || bits.OnesCount(v.refusals) == 1 {
		v.log.Warn("handoff refused", "peer", peer, "introducer", introducer, "err", err, "count", v.refusals)
	}
}
