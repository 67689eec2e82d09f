package session

import (
	"errors"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A ProxyReason says why calls go through a third vat. Zero means that they don't.
type ProxyReason uint8

const (
	// The vat in between counts these:
	ProxiedVine        ProxyReason = iota + 1 // the caller got a contact, and hasn't picked it up
	ProxiedLimit                              // Limits.Provisions was reached
	ProxiedUnsupported                        // the caller or the host can't take part in a handoff
	ProxiedRelay                              // the reference is a relay
	ProxiedDisabled                           // Config.ProxyCalls is set here, or the caller doesn't allow forwarding
	ProxiedResults                            // this vat has to see the results
	ProxiedNoRoute                            // the host and the caller have no session
	ProxiedHostRefuses                        // the host has said that it admits no introduced vats

	// The caller counts these:
	ProxiedUnreachable // the host has no address, or doesn't answer
	ProxiedRefused     // the host has refused this vat or its Accept

	proxyReasons
)

// Proxied counts the calls that were proxied for one reason, and describes the latest one.
type Proxied struct {
	Calls             uint64
	Caller, Via, Host rpc.VatID
	Cause             error // why the pickup has failed; nil unless this vat is the caller
}

// Proxied returns the counts, indexed by reason.
func (v *Core) Proxied() [proxyReasons]Proxied { return v.proxied }

func (v *Core) countProxied(why ProxyReason, latest Proxied) {
	latest.Calls = v.proxied[why].Calls + 1
	v.proxied[why] = latest
}

// isOfProgram reports whether call is neither a marker nor a watch.
func (v *Core) isOfProgram(call *Call) bool { return !call.isProbe() && !call.isWatch() }

// CountProxied counts call if it comes from one peer, and dest leads to another one. A call counts once.
func (v *Core) CountProxied(call *Call, dest graph.Destination, why ProxyReason) {
	if host := HostOf(dest); host != nil {
		host.countNotForwarded(call, why)
	}
}

// countNotForwarded counts call, which is sent to the peer, if it comes from another peer. A call counts once.
func (s *Session) countNotForwarded(call *Call, why ProxyReason) {
	r := call.Results
	for c := r.crossing(); c != nil && c.outer != nil; c = r.crossing() {
		r = c.outer
	}
	caller := call.From
	if caller == nil && r.answer != nil { // a tail call
		caller = r.answer.s
	}
	if caller == nil || caller == s || !s.vat.isOfProgram(call) || r.answer != nil && r.answer.isProxied {
		return
	}
	if r.answer != nil {
		r.answer.isProxied = true
	}
	s.vat.countProxied(why, Proxied{Caller: caller.peer, Via: s.vat.cfg.ID, Host: s.peer})
}

// describeProxied describes r as a capability of this vat, which forwards its calls. It returns what describe does.
func (s *Session) describeProxied(r *remote, why ProxyReason) (rpc.Descriptor, graph.Destination) {
	desc, at := s.describeHosted(r)
	at.(*target).export.proxied = why
	return desc, at
}

// A failedPickup says why calls go to a vine.
type failedPickup struct {
	host     rpc.VatID
	cause    error
	isCalled bool
}

// isRefused reports whether the host doesn't admit this vat, and so would not answer it either. f may be nil.
func (f *failedPickup) isRefused() bool { return f != nil && errors.Is(f.cause, ErrRefused) }

// count counts a call that is sent to the vine at via.
func (f *failedPickup) count(call *Call, via *Session) {
	f.isCalled = true
	why := ProxiedRefused
	if exception(f.cause).Type == rpc.Disconnected && !f.isRefused() {
		why = ProxiedUnreachable
	}
	if via.vat.isOfProgram(call) {
		via.vat.countProxied(why, Proxied{Caller: via.vat.cfg.ID, Via: via.peer, Host: f.host, Cause: f.cause})
	}
}
