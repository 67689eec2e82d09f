package control

import (
	"context"
	"encoding/json"
	"net"
	"strings"
	"testing"
	"testing/synctest"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/node/membership"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/trace"
)

// No whole nonce leaves the node, and a peer can't make a queued message large.
func TestTruncate(t *testing.T) {
	nonce, long := strings.Repeat("ab", 16), strings.Repeat("ä", 1<<20)
	var m TracedMessage
	m.Line = trace.Line{Nonce: nonce, Embargo: nonce, Error: "x" + long, Target: &trace.Target{Path: make([]uint16, 1000)}}
	for range 1000 {
		m.Line.Nonces, m.Line.Caps = append(m.Line.Nonces, nonce), append(m.Line.Caps, trace.Cap{Nonce: nonce})
	}
	m.truncate()
	text, err := json.Marshal(m)
	if err != nil || len(text) > 1000 || strings.Contains(string(text), nonce[:5]) || m.MoreCaps != 1000-maxListed {
		t.Errorf("the message is %s, %v", text, err)
	}
}

func TestMemoryForgetsOldEntries(t *testing.T) {
	var m memory[int, int]
	for i := range 3 * maxRemembered {
		m.set(i, i, true)
	}
	m.set(maxRemembered+1, 0, false)
	if value, _ := m.get(maxRemembered); value != maxRemembered || m.has(0) || m.has(maxRemembered+1) {
		t.Error("want only the latest entries, without the deleted one")
	}
}

func newMemoryVat(name string, cfg vat.Config) (*vat.Vat, error) {
	cfg.Network = fixture.Must(transport.NewMemory().Vat(name, transport.Config{}))
	return vat.New(cfg)
}

// watchedCommands reports whether a tracer's next observer is without a tap.
type watchedCommands struct {
	*Commands
	isOff chan bool
}

func (c watchedCommands) Trace(ctx context.Context) (Tracer, error) {
	t := c.newTracer()
	observe := t.observe
	t.observe = func(o vat.Observer) {
		observe(o)
		c.isOff <- o.Tap == nil
	}
	return vat.Give(ctx, NewTracer(t)), nil
}

// A command that is killed releases nothing. The end of its connection turns the tap off.
func TestTraceEndsWithConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		commands := watchedCommands{&Commands{Member: new(membership.Membership), IsInternal: func(capnp.Method) bool { return true }}, make(chan bool, 1)}
		node, err := newMemoryVat("node", vat.Config{Offer: NewControl(commands)})
		fixture.Check(t, err)
		defer kernel.Of(node).Abort()
		commands.Vat = node
		command, err := newMemoryVat("command", vat.Config{})
		fixture.Check(t, err)
		defer kernel.Of(command).Abort()
		ours, theirs := net.Pipe()
		fixture.Must(node.AttachTwoParty(theirs)).Release()
		control := vat.FromClient[Control](command, fixture.Must(command.AttachTwoParty(ours)))
		defer control.Release()
		tracer := control.Trace(t.Context())
		defer tracer.Release()
		fixture.Must(tracer.Next(t.Context()))
		ours.Close()
		if !<-commands.isOff {
			t.Error("the tap is still on")
		}
	})
}
