package vatwork

import (
	"net"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

// TestConfigTwoParty serves a name that is published after the start, and checks settings beside the running node.
func TestConfigTwoParty(t *testing.T) {
	cfg := configure(t, "front", func(c *Config) { c.TwoParty = []string{"127.0.0.1:0=greeter"} })
	n, _ := start(t, cfg)
	address := n.twoParty[0].Addr().String()
	v := outsideVat(t, capnp.Client{})
	g := vat.FromClient[greeting.Greeter](v, mustGet(v.DialTwoParty(t.Context(), "tcp", address)))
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
	mustGet(net.Listen("tcp", address)).Close()
}
