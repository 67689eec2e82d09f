package vatwork

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/vat"
)

// TestDialLocal calls an object from a program without a key, through a node on the same machine. The object is at another node, which
// admits only members, and restarts meanwhile.
func TestDialLocal(t *testing.T) {
	near, _ := start(t, configure(t, "near"))
	service := newCounted()
	cfg := configure(t, "far")
	serveFar := func() *Node {
		far, _ := start(t, cfg)
		if err := far.Publish(t.Context(), "greeter", greeting.Greeter_ServerToClient(service)); err != nil {
			t.Fatal(err)
		}
		return far
	}
	far := serveFar()
	c, err := Dial(t.Context(), ClientConfig{Data: near.Data()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	greeter := Find[greeting.Greeter](c, "greeter")
	defer greeter.Release()
	ctx, stop := context.WithCancel(t.Context())
	called, ended := make(chan struct{}), make(chan int, 1)
	go func() {
		n := 0
		defer func() { ended <- n }()
		for ctx.Err() == nil {
			if err := greet(t.Context(), greeter, "x"); err != nil {
				t.Errorf("a call while the host is started again = %v", err)
				close(called)
				return
			}
			n++
			select {
			case called <- struct{}{}:
			case <-ctx.Done():
			default: // while the host restarts
			}
		}
	}()
	for range 3 {
		for range 20 {
			<-called
		}
		if err := far.Close(); err != nil {
			t.Error(err)
		}
		far = serveFar()
	}
	stop()
	want := <-ended
	if got := service.total(); got != want {
		t.Errorf("%d calls have run, want %d", got, want)
	}
	if members := near.Member().Members(); len(members) != 2 {
		t.Errorf("the cluster has the members %v, want the two nodes", members)
	}
}

// TestDialLocalRestart restarts the node that a client uses. The client's reference still works.
func TestDialLocalRestart(t *testing.T) {
	cfg := configure(t, "near")
	t.Chdir(filepath.Dir(cfg.Data))
	folder := filepath.Base(cfg.Data)
	if _, err := Dial(t.Context(), ClientConfig{Data: folder}); err == nil || !strings.Contains(err.Error(), "no node runs on") {
		t.Errorf("Dial() = %v without a node", err)
	}
	near, _ := start(t, cfg)
	c, err := Dial(t.Context(), ClientConfig{Data: folder})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	t.Chdir(os.TempDir())
	greeter := Find[greeting.Greeter](c, "greeter")
	defer greeter.Release()
	for range 2 {
		if err := near.Publish(t.Context(), "greeter", greeting.Greeter_ServerToClient(newCounted())); err != nil {
			t.Fatal(err)
		}
		if err := greet(t.Context(), greeter, "x"); err != nil {
			t.Fatal(err)
		}
		if err := near.Close(); err != nil {
			t.Fatal(err)
		}
		near, _ = start(t, cfg)
	}
}

// TestClientMetadata expects metadata in all calls of a client, no matter how the client reaches the node.
func TestClientMetadata(t *testing.T) {
	cfg := configure(t, "host")
	cfg.Open = true
	cfg.ServerInterceptors = []vat.ServerInterceptor{func(ctx context.Context, _ vat.ServerCall, next func(context.Context) error) error {
		if got := vat.Metadata(ctx); got["tenant"] != "7" || got["user"] != "alice" {
			return fmt.Errorf("the metadata is %v", got)
		}
		return next(ctx)
	}}
	host, _ := start(t, cfg)
	if err := host.Publish(t.Context(), "greeter", greeting.Greeter_ServerToClient(newCounted())); err != nil {
		t.Fatal(err)
	}
	wrongTenant := func(ctx context.Context, _ vat.ClientCall, next vat.Sender) (*capnp.Answer, capnp.ReleaseFunc) {
		return next(vat.WithMetadata(ctx, "tenant", "8"))
	}
	for name, cfg := range map[string]ClientConfig{
		"socket": {Data: host.Data()}, "address": {Nodes: []string{addressOf(host)}},
		"interceptor": {Nodes: []string{addressOf(host)}, ClientInterceptors: []vat.ClientInterceptor{wrongTenant}},
	} {
		t.Run(name, func(t *testing.T) {
			cfg.Metadata = map[string]string{"tenant": "7", "user": "alice"}
			c, err := Dial(t.Context(), cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			clear(cfg.Metadata) // Dial has a copy.
			greeter := Find[greeting.Greeter](c, "greeter")
			defer greeter.Release()
			if err := greet(t.Context(), greeter, "x"); err != nil {
				t.Error(err)
			}
		})
	}
	tooMuch := ClientConfig{Data: host.Data(), Metadata: map[string]string{"x": strings.Repeat("x", 1<<20)}}
	if c, err := Dial(t.Context(), tooMuch); err == nil || !strings.Contains(err.Error(), "too much metadata") {
		t.Errorf("Dial() with a megabyte of metadata = %v, %v", c, err)
	}
}

// TestDialWrong expects errors that say what to do.
func TestDialWrong(t *testing.T) {
	for _, tt := range []struct {
		cfg  ClientConfig
		want string
	}{
		{ClientConfig{}, "set Data to the data directory"},
		{ClientConfig{Data: "x", Nodes: []string{"y"}}, "give one of them"},
		{ClientConfig{Data: t.TempDir()}, "start one with"},
	} {
		if _, err := Dial(t.Context(), tt.cfg); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("Dial(%+v) = %v, want %q", tt.cfg, err, tt.want)
		}
	}
}
