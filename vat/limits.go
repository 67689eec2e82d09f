package vat

import (
	"fmt"
	"maps"
	"reflect"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/session"
)

// Limits caps the resources that peers and local code can use in a vat. Each comment says what the limit counts, what
// happens beyond it, and the default. A zero field uses the default.
//
// "overloaded" means that a call fails with an exception of that type, which usually names the limit. "Abort" means
// that the session closes, and the peer is told why. [Vat.Exceeded] counts both. transport.Limits has the limits for
// messages and handshakes.
//
// CallBytes applies separately to the peer's one-way messages, and adds 1,280 bytes for each stream item of a two-party peer.
type Limits struct {
	// To and from one peer, at a time.
	Questions    int // outstanding calls to the peer; beyond: overloaded, or Abort at twice as many unexpected third-party answers. 65,536
	Answers      int // the peer's calls that haven't both returned and finished; beyond: Abort. 65,536
	Calls        int // the peer's running or queued calls, except one-way messages and stream items; beyond: overloaded. 16,384
	Watches      int // watched objects in each direction, counted separately from calls; beyond: Watch and Monitor report overloaded. 131,072
	CallBytes    int // bytes of the peer's running or queued calls, with 256 added per call and 1,024 per capability; beyond: overloaded. 64 MiB
	ResultBytes  int // bytes of results that the peer has not finished, counted in the same way; beyond: overloaded. 256 MiB
	Pipelined    int // calls queued on one answer, promise or Relay, except members' one-way messages, and members' and two-party peers' stream items; beyond: overloaded. 4,096
	Exports      int // capabilities that the peer holds; beyond: overloaded, or a broken promise. 131,072
	Imports      int // the peer's capabilities that this vat holds; beyond: Abort. 131,072
	Capabilities int // capabilities in one incoming message; beyond: the call or the result fails. 4,096
	EmbargoBytes int // bytes of the calls that Pipelined limits, counted as in CallBytes; beyond: overloaded. 64 MiB
	QueueBytes   int // bytes waiting to be written; beyond: local callers wait. 8 MiB
	MessageBytes int // bytes in one outgoing message; beyond: the call or the result fails. 64 MiB

	// In the vat, at a time.
	Sessions   int // sessions; beyond: overloaded, and Abort for a peer that connects. 16,384
	Provisions int // capabilities and results that one introducer keeps here for others, a quarter for each recipient; beyond: calls are proxied. 16,384
	Parked     int // one peer's Accepts and unexpected ThirdPartyAnswers that arrived before their provision; beyond: overloaded. 1,024
	TwoParty   int // peers connected through ServeTwoParty, over all listeners; beyond: a new peer replaces a silent one, or gets an Abort. 1,024

	// PeerBytes bounds the memory for all peers together. A peer may use half of what the others leave free.
	PeerBytes int // total memory held for peers; beyond: overloaded, and Abort for a peer that does not read, or an outsider that ignores refusals. 1 GiB

	// Times.
	Dial      time.Duration // time to reach a peer (handoffs wait half of it for a connected host); beyond: disconnected. 10s
	Unreached time.Duration // how long handoffs avoid a peer after a handoff's dial has timed out or was refused; beyond: handoffs dial it again. 1m
	Handoff   time.Duration // time an Accept waits for its provision, or (plus Dial) for its Return; beyond: calls go through the introducer, or fail as disconnected. 30s
	Kept      time.Duration // time results are kept for a vat that hasn't accepted them; beyond: the introducer accepts them. 1m
	Results   time.Duration // time an Accept waits for a call's results while the host is alive; beyond: as for Handoff. 24h
	Probe     time.Duration // time for a peer reported dead to answer a liveness probe; beyond: its session closes. 2s
	Awaited   time.Duration // time between the two messages that redirect a forwarded call; beyond: its results return through the forwarder. 30s
	Idle      time.Duration // time a session stays open without references or calls, other than canceled ones; beyond: it closes, and reopens on demand. 5m
}

// DefaultLimits returns the defaults of all limits.
func DefaultLimits() Limits { return Limits(session.DefaultLimits()) }

// Validate returns an error if a limit is negative.
func (l Limits) Validate() error {
	fields := reflect.ValueOf(l)
	for i := range fields.NumField() {
		if fields.Field(i).Int() < 0 {
			return fmt.Errorf("vat: Config.Limits.%s is %v: want zero for the default, or more",
				fields.Type().Field(i).Name, fields.Field(i))
		}
	}
	return nil
}

// Exceeded returns how often each limit refused something or closed a session. The keys are the names of the fields in
// Limits or transport.Limits. "refused Accepts" is how often a vat asked for a provision meant for another vat.
func (v *Vat) Exceeded() (counts map[string]uint64) {
	v.k.Local.Loop.Run(func() { counts = maps.Clone(v.k.Core.Exceeded()) })
	if n := v.k.Local.Refused(); n > 0 {
		counts["Questions"] += n
	}
	return counts
}

// Refused returns how many calls were refused for a limit before they could run, by method. The methods
// have ids but no names. Beyond the first 1,024 methods, refusals count for the zero method.
func (v *Vat) Refused() map[capnp.Method]uint64 {
	counts := map[capnp.Method]uint64{}
	v.k.Local.Loop.Run(func() {
		for m, n := range v.k.Core.Refused() {
			counts[capnp.Method{InterfaceID: m.Interface, MethodID: m.Ordinal}] = n
		}
	})
	return counts
}
