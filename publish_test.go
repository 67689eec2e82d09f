package vatwork

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	api "github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/transport"
)

func newCounted() counted { return counted{&sync.Mutex{}, map[string]int{}} }

func (c counted) total() (sum int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, n := range c.names {
		sum += n
	}
	return sum
}

func publishFor(t *testing.T, n *Node, c counted, opt PublishOption) {
	t.Helper()
	if err := n.Publish(t.Context(), "store", greeting.Greeter_ServerToClient(c), opt); err != nil {
		t.Fatal(err)
	}
}

// connected waits until a live reference leads to a node.
func connected(t *testing.T, c greeting.Greeter, node string) {
	t.Helper()
	for now := range Connections(t.Context(), c) {
		if slices.Equal(now.Nodes, []string{node}) {
			return
		}
	}
	t.Errorf("the reference does not lead to %s", node)
}

// TestPublishCanceled stops a program before it has published. The error shows that this is not a
// failure.
func TestPublishCanceled(t *testing.T) {
	n, _ := start(t, configure(t, "host"))
	ctx, stop := context.WithCancel(t.Context())
	stop()
	err := n.Publish(ctx, "store", greeting.Greeter_ServerToClient(newCounted()))
	if !errors.Is(err, context.Canceled) {
		t.Errorf("Publish() = %v, want %v", err, context.Canceled)
	}
}

// TestGroupRestart restarts all members of a group under load, with real connections and gossip.
// Each call runs once.
func TestGroupRestart(t *testing.T) {
	const callers, callsBetween = 4, 50
	members := []string{"a", "b", "c"}
	all := newCounted()
	nodes, configs := map[string]*Node{}, map[string]Config{}
	serve := func(name string) {
		nodes[name], _ = start(t, configs[name])
		publishFor(t, nodes[name], all, InGroup())
	}
	for _, name := range members {
		configs[name] = configure(t, name)
		serve(name)
	}
	var made [callers]int
	progress := make(chan struct{})
	ctx, stop := context.WithCancel(t.Context())
	var tasks sync.WaitGroup
	for i := range callers {
		client, _ := start(t, configure(t, fmt.Sprint("client", i)))
		store := Find[greeting.Greeter](client, "store")
		defer store.Release()
		tasks.Go(func() {
			for ; ; made[i]++ {
				select {
				case progress <- struct{}{}:
				case <-ctx.Done():
					return
				}
				if err := greet(t.Context(), store, fmt.Sprint(i, " ", made[i])); err != nil {
					t.Errorf("call %d of client %d = %v", made[i], i, err)
				}
			}
		})
	}
	for _, name := range members {
		for range callers * callsBetween {
			<-progress
		}
		closed := make(chan error, 1)
		go func() { closed <- nodes[name].Close() }()
		for isOpen := true; isOpen; {
			select {
			case <-progress:
			case err := <-closed:
				isOpen = false
				if err != nil {
					t.Errorf("Close() of %s = %v", name, err)
				}
			}
		}
		serve(name)
	}
	stop()
	tasks.Wait()
	want := map[string]int{}
	for i, n := range made {
		for k := range n {
			want[fmt.Sprint(i, " ", k)] = 1
		}
	}
	if !maps.Equal(all.names, want) {
		t.Errorf("%d calls were made; %d have run, %d times in all", len(want), len(all.names), all.total())
	}
}

// TestGroupKilled kills the active member of a group. The standby takes over when the gossip has
// noticed, and hands the clients back when the active one has returned.
func TestGroupKilled(t *testing.T) {
	simulate(t, func(t *testing.T) {
		cfg := configure(t, "active")
		active, _ := start(t, cfg)
		standby, _ := start(t, configure(t, "standby"))
		client, _ := start(t, configure(t, "client"))
		all := newCounted()
		publishFor(t, standby, all, AsStandby())
		publishFor(t, active, all, InGroup())
		store := Find[greeting.Greeter](client, "store")
		defer store.Release()
		connected(t, store, "active")
		if err := active.tearDown(); err != nil {
			t.Fatal(err)
		}
		connected(t, store, "standby")
		if err := greet(t.Context(), store, "you"); err != nil {
			t.Errorf("a call after the active member is lost = %v", err)
		}
		active, _ = start(t, cfg)
		publishFor(t, active, all, InGroup())
		connected(t, store, "active")
	})
}

// A parting closes a channel when it is shut down.
type parting struct {
	counted
	shut chan struct{}
}

func (x parting) Shutdown() { close(x.shut) }

// TestExposeClosed exposes an object at a node that has closed. Expose releases the object.
func TestExposeClosed(t *testing.T) {
	n, _ := start(t, configure(t, "host"))
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	x := parting{newCounted(), make(chan struct{})}
	n.Expose("greeter", greeting.Greeter_ServerToClient(x))
	<-x.shut
}

// TestExpose calls an exposed object through the control socket of its node.
func TestExpose(t *testing.T) {
	n, _ := start(t, configure(t, "host"))
	own := api.GreeterFunc(func(_ context.Context, name string) (string, error) { return "Hello, " + name, nil })
	Expose(n, "greeter", own)
	if at, err := HostOf(t.Context(), n, own); at != n.Vat().ID() || err != nil {
		t.Errorf("HostOf() = %v, %v, want the node", at, err)
	}
	c, err := control.Dial(t.Context(), n.Data(), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	exposed := api.Greeter{Ref: c.Control.Exposed(t.Context(), "greeter")}
	if _, err := exposed.Greet(t.Context(), "x"); err != nil {
		t.Errorf("Greet() of the exposed object = %v", err)
	}
}

// awaitGreeting looks up a name until its object says want.
func awaitGreeting(t *testing.T, at *Node, name, want string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for {
		var got string
		g, err := Lookup[api.Greeter](ctx, at, name)
		if err == nil {
			got, err = g.Greet(ctx, "")
			g.Release()
		}
		if got == want {
			return
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-ctx.Done():
			t.Fatalf("%s says %q, %v, want %q", name, got, err, want)
		}
	}
}

// A clone of a node tells the others its names, under the same id and with a later epoch.
func TestCopiedKeyKeepsNames(t *testing.T) {
	simulate(t, func(t *testing.T) {
		client, _ := start(t, configure(t, "client", beOpen))
		first, _ := start(t, configure(t, "first", beOpen, joining(client)))
		if err := Publish(t.Context(), first, "greeter", greeterSaying("first")); err != nil {
			t.Fatal(err)
		}
		awaitGreeting(t, client, "greeter", "first")

		cfg := configure(t, "copy", beOpen, joining(client))
		key, err := os.ReadFile(filepath.Join(first.Data(), "key.pem"))
		if err == nil {
			err = os.Mkdir(cfg.Data, 0o700)
		}
		if err == nil {
			err = os.WriteFile(filepath.Join(cfg.Data, "key.pem"), key, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
		clone, _ := start(t, cfg)
		if err := Publish(t.Context(), clone, "other", greeterSaying("copy")); err != nil {
			t.Fatal(err)
		}
		awaitGreeting(t, client, "greeter", "first")

		for deadline := time.Now().Add(time.Minute); clone.checks.Ready() == nil; time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("the copy stays ready, although it refuses all sessions")
			}
		}
		if err := first.checks.Ready(); err != nil {
			t.Errorf("the original is not ready: %v", err)
		}

		if err := clone.Close(); err != nil {
			t.Fatal(err)
		}
		if err := Publish(t.Context(), first, "later", greeterSaying("first")); err != nil {
			t.Fatal(err)
		}
		awaitGreeting(t, client, "later", "first")
		awaitGreeting(t, client, "greeter", "first")
	})
}

// TestOutsiderLosesObject takes the object from a device that has an open session. The device must not get the names of the
// cluster then, unless the file of Config.Allow has its id.
func TestOutsiderLosesObject(t *testing.T) {
	n, _ := start(t, configure(t, "n"))
	var isKnown, isAllowed bool
	PublishFor(n, "device", func(context.Context, transport.VatID) (api.Greeter, error) {
		if !isKnown {
			return api.Greeter{}, errors.New("unknown device")
		}
		return api.NewGreeter(nil), nil
	})
	admit := n.admit(func(context.Context, transport.VatID) error {
		if !isAllowed {
			return errors.New("not in the file")
		}
		return nil
	})
	for _, step := range []struct {
		isKnown, isAllowed bool
		err                string
	}{
		{err: "not in the file; nothing is published for it: unknown device"},
		{isKnown: true},
		{err: "not in the file"},
		{isAllowed: true},
		{isKnown: true, isAllowed: true},
	} {
		isKnown, isAllowed = step.isKnown, step.isAllowed
		n.member.Admission().Allow()
		if isAllowed {
			n.member.Admission().Allow("device")
		}
		err := admit(t.Context(), "device")
		if (err == nil) != (step.err == "") || err != nil && !strings.Contains(err.Error(), step.err) {
			t.Errorf("%+v: admit() = %v", step, err)
		}
		if n.isConfined("device") == isAllowed {
			t.Errorf("%+v: the device finds the names of the cluster: %t", step, !isAllowed)
		}
	}
}
