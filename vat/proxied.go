package vat

import (
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// Proxied counts the calls that went through a third vat for one reason, and describes the latest of them.
type Proxied struct {
	// Role is "proxy" for calls that this vat has forwarded, and "caller" for calls that it has sent through another
	// vat.
	Role string

	// Reason says why. For a proxy, it is one of:
	//
	//	not_picked_up  the caller could not accept the handoff, and knows why
	//	limit          the caller has yet to accept too many handoffs: see Limits.Provisions
	//	unsupported    the caller or the host doesn't support handoffs, or forwarding
	//	relay          the reference is a reconnecting reference or another Relay of this vat
	//	disabled       this vat or the caller has turned forwarding off: see Config.ProxyCalls
	//	results        this vat has to see the results: of a narrowed reference or a stream, for example
	//	no_route       the host and the caller have no connection
	//	host_refuses   the host admits no introduced peers
	//
	// For a caller, it is one of:
	//
	//	unreachable    the host has no address, or doesn't answer
	//	refused        the host doesn't admit this vat, or refused the handoff
	Reason string

	Calls uint64

	// These describe the latest call, and are zero before the first one.
	Caller, Via, Host transport.VatID
	Err               error // why the handoff failed; nil for a proxy
}

var proxyReasons = []struct {
	session.ProxyReason
	role, name string
}{
	{session.ProxiedVine, "proxy", "not_picked_up"},
	{session.ProxiedLimit, "proxy", "limit"},
	{session.ProxiedUnsupported, "proxy", "unsupported"},
	{session.ProxiedRelay, "proxy", "relay"},
	{session.ProxiedDisabled, "proxy", "disabled"},
	{session.ProxiedResults, "proxy", "results"},
	{session.ProxiedNoRoute, "proxy", "no_route"},
	{session.ProxiedHostRefuses, "proxy", "host_refuses"},
	{session.ProxiedUnreachable, "caller", "unreachable"},
	{session.ProxiedRefused, "caller", "refused"},
}

// Proxied returns a count for each reason why calls don't go directly to their host. Calls on a promise count only if
// their results come back through this vat.
func (v *Vat) Proxied() (all []Proxied) {
	v.k.Local.Loop.Run(func() {
		counts := v.k.Core.Proxied()
		for _, r := range proxyReasons {
			n := counts[r.ProxyReason]
			all = append(all, Proxied{
				Role: r.role, Reason: r.name, Calls: n.Calls, Err: n.Cause,
				Caller: transport.VatID(n.Caller), Via: transport.VatID(n.Via), Host: transport.VatID(n.Host),
			})
		}
	})
	return all
}
