package benchmark

import (
	"cmp"
	"context"
	"sync"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat"
)

// loadLimits are the fields of vat.Limits that refuse or reroute work when there is too much of it. The others only
// make callers wait, or have nothing to do with a benchmark.
var loadLimits = []string{
	"Questions", "Answers", "Calls", "CallBytes", "ResultBytes", "Pipelined", "Exports", "Imports", "EmbargoBytes",
	"MessageBytes", "Provisions", "Parked", "PeerBytes",
}

// usageOf returns the usage of the node with the vat v, without its bytes. The running method must have called vat.Go.
func usageOf(v *vat.Vat) Usage {
	u := Usage{Known: true, CPU: uint64(cpuTime())}
	exceeded := v.Exceeded()
	for _, name := range loadLimits {
		if n := exceeded[name]; n > 0 {
			u.Limits = append(u.Limits, Limit{Name: name, Count: n})
		}
	}
	return u
}

func (h Helper) Usage(ctx context.Context) (Usage, error) {
	switch {
	case !h.IsMember():
		return Usage{}, errNoMember
	case h.Bytes == nil:
		return Usage{}, exc.New(exc.Unimplemented, "", "this node hides its activity")
	}
	vat.Go(ctx)
	u := usageOf(h.Vat())
	u.Bytes = h.Bytes()
	for _, p := range h.Vat().Proxied() {
		// Only a program's own references have these two reasons, or the benchmark's proxy.
		if p.Role == "proxy" && p.Calls > 0 && p.Reason != "relay" && p.Reason != "results" {
			u.Proxied = append(u.Proxied, Proxied{Reason: p.Reason, Calls: p.Calls})
		}
	}
	return u, nil
}

func (r *run) Usage(ctx context.Context) (recipient, introducer, host Usage, err error) {
	vat.Go(ctx)
	ask := func(m Member) (Usage, error) {
		u, err := m.Usage(ctx)
		if exc.TypeOf(err) == exc.Unimplemented {
			return Usage{}, nil
		}
		return u, err
	}
	var hostErr error
	var asking sync.WaitGroup
	asking.Go(func() { host, hostErr = ask(r.host) })
	introducer, err = ask(r.introducer)
	asking.Wait()
	return usageOf(r.vat), introducer, host, cmp.Or(err, hostErr)
}
