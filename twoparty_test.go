package vatwork

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// greetFunc is a Greeter.
type greetFunc func(name string) (string, error)

func (f greetFunc) Greet(_ context.Context, name string) (string, error) { return f(name) }

func greeterSaying(text string) greeting.Greeter {
	return greeting.NewGreeter(greetFunc(func(string) (string, error) { return text, nil }))
}

// outsideVat returns a vat that belongs to no cluster.
func outsideVat(t *testing.T, offer capnp.Client) *vat.Vat {
	t.Helper()
	network, err := transport.NewMemory().Vat("script", transport.Config{})
	if err != nil {
		t.Fatal(err)
	}
	v, err := vat.New(vat.Config{Network: network, Bootstrap: offer})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { kernel.Of(v).Abort() })
	return v
}

// twoPartyClient runs serve on a new listener, and returns what a client gets there.
func twoPartyClient(t *testing.T, serve func(net.Listener) error) (*vat.Vat, capnp.Client) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error)
	go func() { served <- serve(l) }()
	t.Cleanup(func() {
		l.Close()
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	v := outsideVat(t, capnp.Client{})
	c, err := v.DialTwoParty(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Release)
	return v, c
}

func expelBy(ctx context.Context, v *vat.Vat, c capnp.Client) error {
	commands := vat.FromClient[control.Control](v, c.AddRef())
	defer commands.Release()
	_, err := commands.Expel(ctx, "ed25519:"+strings.Repeat("ab", 32), "a test")
	return err
}

func TestOnlyControlSocketGetsCommands(t *testing.T) {
	n, _ := start(t, configure(t, "alice", beOpen))
	check := func(t *testing.T, v *vat.Vat, c capnp.Client) {
		if err := expelBy(t.Context(), v, c); err == nil || !strings.Contains(err.Error(), errNoTwoPartyOffer.Error()) {
			t.Errorf("got %v, want %v", err, errNoTwoPartyOffer)
		}
	}
	t.Run("a client of the program's listener", func(t *testing.T) {
		v, c := twoPartyClient(t, n.Vat().ServeTwoParty)
		check(t, v, c)
	})
	t.Run("a server that the program has dialed", func(t *testing.T) {
		near, far := net.Pipe()
		v := outsideVat(t, vat.ToClient(nil, greeterSaying("hello")))
		c, err := v.AttachTwoParty(far)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Release()
		server, err := n.Vat().AttachTwoParty(near)
		if err != nil {
			t.Fatal(err)
		}
		defer server.Release()
		defer near.Close()
		check(t, v, c)
	})
}

// A two-party client reaches a name at another node, and nothing else. Like any stranger, it gets no private details.
func TestServeTwoParty(t *testing.T) {
	host, _ := start(t, configure(t, "host", beOpen))
	front, _ := start(t, configure(t, "front", beOpen, joining(host)))
	err := Publish(t.Context(), host, "greeter", greeting.NewGreeter(greetFunc(func(name string) (string, error) {
		if name == "" {
			return "", fmt.Errorf("no database: %w", errcode.Private(errors.New("db.internal:5432")))
		}
		return "hello, " + name, nil
	})))
	if err != nil {
		t.Fatal(err)
	}
	v, c := twoPartyClient(t, func(l net.Listener) error {
		return ServeTwoParty(front, l, Find[greeting.Greeter](front, "greeter"))
	})
	greeter := vat.FromClient[greeting.Greeter](v, c.AddRef())
	if got, err := greeter.Greet(t.Context(), "Ada"); got != "hello, Ada" || err != nil {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := greeter.Greet(t.Context(), ""); err == nil || !strings.HasSuffix(err.Error(), "(details withheld)") {
		t.Errorf("got %v, want an error without the database's address", err)
	}
	if err := expelBy(t.Context(), v, c); !capnp.IsUnimplemented(err) {
		t.Errorf("a command: %v, want unimplemented", err)
	}
}

func TestCommandsWhenAllPlacesAreTaken(t *testing.T) {
	n, _ := start(t, configure(t, "alice", beOpen, func(c *Config) { c.Limits = vat.Limits{TwoParty: 1, Sessions: 1} }))
	v, c := twoPartyClient(t, func(l net.Listener) error { return ServeTwoParty(n, l, greeterSaying("hello")) })
	if _, err := vat.FromClient[greeting.Greeter](v, c.AddRef()).Greet(t.Context(), ""); err != nil {
		t.Fatal(err)
	}
	commands, err := v.DialTwoParty(t.Context(), "unix", n.control.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer commands.Release()
	if err := expelBy(t.Context(), v, commands); err != nil {
		t.Error(err)
	}
}

// TestCommandsAreNotEvicted connects an outsider while all places are taken, and a command has yet to send its first message.
func TestCommandsAreNotEvicted(t *testing.T) {
	n, _ := start(t, configure(t, "alice", func(c *Config) { c.Limits = vat.Limits{TwoParty: 1} }))
	command := fixture.Must(net.Dial("unix", n.control.Addr().String()))
	defer command.Close()
	fixture.Until(t, func() bool { return strings.Contains(n.Vat().Tree().String(), "session/two-party") })
	v, c := twoPartyClient(t, func(l net.Listener) error { return ServeTwoParty(n, l, greeterSaying("hello")) })
	if _, err := vat.FromClient[greeting.Greeter](v, c.AddRef()).Greet(t.Context(), ""); !strings.Contains(fmt.Sprint(err), "TwoParty") {
		t.Errorf("the outsider got %v, want a refusal that names the limit", err)
	}
	commands := fixture.Must(v.AttachTwoParty(command))
	defer commands.Release()
	if err := expelBy(t.Context(), v, commands); err != nil {
		t.Errorf("the command has lost its place: %v", err)
	}
}

// TestConfigTwoParty serves a name that is published after the start, and checks settings beside the running node.
func TestConfigTwoParty(t *testing.T) {
	cfg := configure(t, "front", func(c *Config) { c.TwoParty = []string{"127.0.0.1:0=greeter"} })
	n, _ := start(t, cfg)
	address := n.twoParty[0].Addr().String()
	v := outsideVat(t, capnp.Client{})
	g := vat.FromClient[greeting.Greeter](v, fixture.Must(v.DialTwoParty(t.Context(), "tcp", address)))
	if err := Publish(t.Context(), n, "greeter", greeterSaying("hello")); err != nil {
		t.Fatal(err)
	}
	if got, err := g.Greet(t.Context(), ""); got != "hello" {
		t.Errorf("Greet() = %q, %v", got, err)
	}

	for want, more := range map[string][]string{
		"":                     nil,
		"this address twice":   {address + "=other"},
		"want ADDRESS=OBJECT":  {"127.0.0.1:0"},
		"Config.TwoParty unix": {"unix:" + cfg.Data + "/missing/socket=other"},
	} {
		cfg.TwoParty = append([]string{address + "=greeter"}, more...)
		if err := cfg.Check(); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("with %q, Check() = %v, want %q", cfg.TwoParty, err, want)
		}
	}
	other := configure(t, "other", func(c *Config) { c.TwoParty = []string{address + "=greeter"} })
	if err := other.Check(); err == nil || !strings.Contains(err.Error(), "is in use") {
		t.Errorf("for another node, Check() = %v", err)
	}

	// Closing the node, a failed start and a check each release the address.
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	other.Listen = "unix:" + other.Data + "/missing/socket"
	for _, err := range []error{other.Check(), func() error { _, err := Start(t.Context(), other); return err }()} {
		if err == nil || !strings.Contains(err.Error(), "Config.Listen") {
			t.Errorf("got %v, want an error about Config.Listen", err)
		}
	}
	fixture.Must(net.Listen("tcp", address)).Close()
}
