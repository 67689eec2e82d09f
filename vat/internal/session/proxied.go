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

func (v *Core) countProxied(call *Call, why ProxyReason, latest Proxied) {
	if !call.isProbe() && !v.isWatch(call) {
		latest.Calls = v.proxied[why].Calls + 1
		v.proxied[why] = latest
	}
}

// CountProxied counts call if it comes from one peer, and dest leads to another one.
func (v *Core) CountProxied(call *Call, dest graph.Destination, why ProxyReason) {
	if call.From == nil {
		return
	}
	if host := HostOf(dest); host != nil && host != call.From {
		v.countProxied(call, why, Proxied{Caller: call.From.peer, Via: v.cfg.ID, Host: host.peer})
	}
}

// describeProxied describes r as a capability of this vat, which forwards its calls. It returns what describe does.
func (s *Session) describeProxied(r *remote, why ProxyReason) (rpc.Descriptor, graph.Destination) {
	desc, at := s.describeHosted(r)
	at.(*entry).proxied = why
	return desc, at
}

// A failedPickup says why calls go to a vine.
type failedPickup struct {
	host     rpc.VatID
	cause    error
	isCalled bool
}

// count counts a call that is sent to the vine at via.
func (f *failedPickup) count(call *Call, via *Session) {
	f.isCalled = true
	why := ProxiedRefused
	if exception(f.cause).Type == rpc.Disconnected && !errors.Is(f.cause, ErrRefused) {
		why = ProxiedUnreachable
	}
	via.vat.countProxied(call, why, Proxied{Caller: via.vat.cfg.ID, Via: via.peer, Host: f.host, Cause: f.cause})
}
