package peers

import (
	"fmt"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// maxDescribed is how many different calls inFlight describes.
const maxDescribed = 10

// A callGroup counts the calls in flight that share a method and a route.
type callGroup struct {
	method rpc.Method
	route  string // from whom, or to whom
	count  int
	named  func() capnp.Method // see Config.DescribeCall
}

// InFlight describes the calls that a graceful stop waits for, such as "3 calls in flight: Room.say from alice, 2 calls of Ledger.add to carol".
// It returns "" if there are none.
func (ps *Peers) InFlight() string {
	var groups []*callGroup
	total, handoffs := 0, 0
	ps.loop.Run(func() { groups, handoffs = ps.groupCalls(), ps.cfg.Core.Introductions() })
	var texts []string
	for i, g := range groups {
		if total += g.count; i < maxDescribed {
			texts = append(texts, ps.describe(g)+g.route)
		}
	}
	if more := len(groups) - maxDescribed; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d others", more))
	}
	if handoffs > 0 {
		texts = append(texts, fmt.Sprintf("handoffs that were not picked up: %d", handoffs))
	}
	switch {
	case len(texts) == 0:
		return ""
	case total == 1:
		return "1 call in flight: " + strings.Join(texts, ", ")
	}
	return fmt.Sprintf("%d calls in flight: %s", total, strings.Join(texts, ", "))
}

// groupCalls lists the calls in flight, in a turn. A call that this vat passes on is listed only as received.
func (ps *Peers) groupCalls() (groups []*callGroup) {
	type key struct {
		method rpc.Method
		route  string
	}
	byKey, isListed := map[key]*callGroup{}, map[*session.Response]bool{}
	work, passedTo := ps.cfg.Core.ReceivedWork(), map[*session.Response]rpc.VatID{}
	for _, s := range ps.cfg.Core.Sessions() {
		sent, _ := work.InFlight(s)
		for _, c := range sent {
			passedTo[c.Results] = s.Peer()
		}
	}
	delete(passedTo, nil)
	add := func(calls []session.OpenCall, routeOf func(session.OpenCall) string) {
		for _, c := range calls {
			count, named := 1, (func() capnp.Method)(nil)
			if c.Results != nil && ps.cfg.DescribeCall != nil {
				count, named = ps.cfg.DescribeCall(c.Results)
			}
			if count == 0 || isListed[c.Results] {
				continue
			}
			isListed[c.Results] = c.Results != nil
			route := routeOf(c)
			g := byKey[key{c.Method, route}]
			if g == nil {
				g = &callGroup{method: c.Method, route: route}
				byKey[key{c.Method, route}], groups = g, append(groups, g)
			}
			if g.count += count; named != nil {
				g.named = named
			}
		}
	}
	for _, s := range ps.cfg.Core.Sessions() {
		_, received := work.InFlight(s)
		add(received, func(c session.OpenCall) string { return ps.route(s.Peer(), passedTo[c.Results]) })
	}
	for _, s := range ps.cfg.Core.Sessions() {
		sent, _ := work.InFlight(s)
		// The engine counts the messages of its batches. An empty batch only asks whether the peer takes them.
		sent = slices.DeleteFunc(sent, func(c session.OpenCall) bool { return c.Method.Interface == vatnet.Batch_TypeID })
		add(sent, func(c session.OpenCall) string { return ps.route(c.Caller, s.Peer()) })
	}
	return groups
}

// route describes the way of a call, in a turn. An empty ID stands for this vat.
func (ps *Peers) route(from, to rpc.VatID) string {
	switch {
	case to == "":
		return " from " + ps.NameOf(from)
	case from == "":
		return " to " + ps.NameOf(to)
	}
	return " from " + ps.NameOf(from) + " that this vat only passes on to " + ps.NameOf(to)
}

// describe names the method of g. Callers and objects know the names of their methods even if the vat has no schema.
func (ps *Peers) describe(g *callGroup) string {
	var named capnp.Method
	if g.named != nil {
		named = g.named()
	}
	what := "a call"
	switch {
	case g.method.Interface == vatnet.Batch_TypeID:
		return fmt.Sprintf("%d one-way or streaming calls", g.count)
	case named.MethodName != "":
		what = named.String()
	case g.method != rpc.Method{}:
		what = ps.cfg.MethodName(g.method)
		if strings.HasPrefix(what, "@0x") {
			what += " (not in Config.Schemas)"
		}
	}
	if g.count > 1 {
		return fmt.Sprintf("%d calls of %s", g.count, what)
	}
	return what
}
