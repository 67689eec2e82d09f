package peers

import (
	"fmt"
	"strings"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// maxDescribed is how many different calls inFlight describes.
const maxDescribed = 10

// inFlight describes the calls that Drain waits for, such as "Room.say from alice, 2 calls of Ledger.add to carol".
func (x *Peers) inFlight() string {
	type call struct {
		method rpc.Method
		route  string // from whom, or to whom
	}
	var all []call
	count := map[call]int{}
	add := func(methods []rpc.Method, route string) {
		for _, m := range methods {
			c := call{m, route}
			if count[c]++; count[c] == 1 {
				all = append(all, c)
			}
		}
	}
	x.loop.Run(func() {
		for _, s := range x.cfg.Core.Sessions() {
			sent, received := s.InFlight()
			add(sent, " to "+x.NameOf(s.Peer()))
			add(received, " from "+x.NameOf(s.Peer()))
		}
	})
	var texts []string
	for _, c := range all[:min(maxDescribed, len(all))] {
		what := "a call"
		if c.method != (rpc.Method{}) {
			what = x.cfg.MethodName(c.method)
		}
		if n := count[c]; n > 1 {
			what = fmt.Sprintf("%d calls of %s", n, what)
		}
		texts = append(texts, what+c.route)
	}
	if more := len(all) - maxDescribed; more > 0 {
		texts = append(texts, fmt.Sprintf("and %d others", more))
	}
	return strings.Join(texts, ", ")
}
