package vatwork_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

type deviceGreeter string

func (g deviceGreeter) Greet(context.Context, string) (string, error) {
	return "Hello, " + string(g) + "!", nil
}

// Each device can find only its own object.
func ExamplePublishFor() {
	ctx := context.Background()
	node, end := start(vatwork.Config{Name: "host"})
	defer end()
	key, err := transport.LoadIdentity(filepath.Join(node.Data(), "lamp.pem")) // The device creates this file.
	if err != nil {
		log.Fatal(err)
	}
	devices := map[transport.VatID]string{key.ID(): "lamp"} // usually in a database
	vatwork.PublishFor(node, "device", func(_ context.Context, program transport.VatID) (greeting.Greeter, error) {
		if devices[program] == "" {
			return greeting.Greeter{}, errors.New("unknown device")
		}
		return greeting.NewGreeter(deviceGreeter(devices[program])), nil
	})

	address := string(node.Vat().ID()) + "@" + node.Vat().Addrs()[0]
	device, err := vatwork.Dial(ctx, vatwork.ClientConfig{Key: filepath.Join(node.Data(), "lamp.pem"), Nodes: []string{address}})
	if err != nil {
		log.Fatal(err)
	}
	defer device.Close()
	fmt.Println(vatwork.Find[greeting.Greeter](device, "device").Greet(ctx, "world"))
	// Output: Hello, lamp! <nil>
}

// TestPublishFor has two devices. They find only their own objects, and follow them to another node. Members find all names.
func TestPublishFor(t *testing.T) {
	nodes := nodetest.New(t)
	hosts := []*vatwork.Node{nodes.Start("one"), nodes.Start("two")}
	for _, name := range []string{"secret", "saved/searches"} {
		if err := vatwork.Publish(t.Context(), hosts[0], name, greeting.NewGreeter(deviceGreeter("member"))); err != nil {
			t.Fatal(err)
		}
	}
	files, devices := map[string]string{}, map[transport.VatID]string{}
	for _, name := range []string{"lamp", "door"} {
		files[name] = filepath.Join(t.TempDir(), "key.pem")
		if err := os.Chmod(filepath.Dir(files[name]), 0o700); err != nil {
			t.Fatal(err)
		}
		key, err := transport.LoadIdentity(files[name])
		if err != nil {
			t.Fatal(err)
		}
		devices[key.ID()] = name
	}
	var addresses []string
	for _, host := range hosts {
		addresses = append(addresses, string(host.Vat().ID())+"@"+host.Vat().Addrs()[0])
		vatwork.PublishFor(host, "device", func(_ context.Context, program transport.VatID) (x greeting.Greeter, err error) {
			if devices[program] == "" {
				return x, errors.New("unknown device")
			}
			return greeting.NewGreeter(deviceGreeter(devices[program] + " at " + host.Name())), nil
		})
	}
	own := map[string]greeting.Greeter{}
	for name, file := range files {
		device, err := vatwork.Dial(t.Context(), vatwork.ClientConfig{Key: file, Nodes: addresses})
		if err != nil {
			t.Fatal(err)
		}
		defer device.Close()
		own[name] = vatwork.Find[greeting.Greeter](device, "device")
		greetAs(t, own[name], name+" at one")
		if _, err := vatwork.Lookup[greeting.Greeter](t.Context(), device, "secret"); err == nil || !strings.Contains(err.Error(), "there are: device") {
			t.Errorf("Lookup() by %s = %v, want that there is only one name", name, err)
		}
		if _, err := vatwork.Lookup[greeting.Greeter](t.Context(), device, "saved/searches"); err == nil {
			t.Errorf("%s finds a name that only begins like that of a store", name)
		}
		directory := device.Directory()
		defer directory.Release()
		if err := names.Publish(t.Context(), directory, "secret", greeting.NewGreeter(deviceGreeter("thief"))); err == nil {
			t.Errorf("%s can publish a name", name)
		}
	}
	greetAs(t, vatwork.Find[greeting.Greeter](hosts[1], "secret"), "member")
	if err := hosts[0].Close(); err != nil {
		t.Fatal(err)
	}
	for name, x := range own {
		greetAs(t, x, name+" at two")
	}
}

// TestPublishForTrusted has programs that find the names of the cluster, and an object of their own besides: one in the file of Config.Allow, and
// one of an open cluster.
func TestPublishForTrusted(t *testing.T) {
	folder := t.TempDir()
	if err := os.Chmod(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	key, err := transport.LoadIdentity(filepath.Join(folder, "key.pem"))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(folder, "allow"), []byte(key.ID()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for name, set := range map[string]func(*vatwork.Config){
		"allowed": func(c *vatwork.Config) { c.Allow = filepath.Join(folder, "allow") },
		"open":    func(c *vatwork.Config) { c.GossipKey, c.Open = "", true },
	} {
		t.Run(name, func(t *testing.T) {
			node := nodetest.New(t).Start("host", set)
			if err := vatwork.Publish(t.Context(), node, "shared", greeting.NewGreeter(deviceGreeter("all"))); err != nil {
				t.Fatal(err)
			}
			vatwork.PublishFor(node, "device", func(context.Context, transport.VatID) (greeting.Greeter, error) {
				return greeting.NewGreeter(deviceGreeter("lamp")), nil
			})
			address := string(node.Vat().ID()) + "@" + node.Vat().Addrs()[0]
			program, err := vatwork.Dial(t.Context(), vatwork.ClientConfig{Key: filepath.Join(folder, "key.pem"), Nodes: []string{address}})
			if err != nil {
				t.Fatal(err)
			}
			defer program.Close()
			greetAs(t, vatwork.Find[greeting.Greeter](program, "shared"), "all")
			greetAs(t, vatwork.Find[greeting.Greeter](program, "device"), "lamp")
		})
	}
}

// failing is an object whose database is down.
type failing struct{}

var errDatabase = errors.New(`password authentication failed for user "admin" at db1.internal`)

func (failing) Greet(context.Context, string) (string, error) {
	return "", fmt.Errorf("the name cannot be read: %w", errcode.Private(errDatabase))
}

// TestPrivateErrors has a database that is down. Members of the cluster get the whole text of the error, also from another member. Programs outside the
// cluster don't, whether they call an object, look for it or connect.
func TestPrivateErrors(t *testing.T) {
	nodes := nodetest.New(t)
	one, two := nodes.Start("one"), nodes.Start("two")
	if err := vatwork.Publish(t.Context(), one, "greeter", greeting.NewGreeter(failing{})); err != nil {
		t.Fatal(err)
	}
	shared := vatwork.Find[greeting.Greeter](two, "greeter")
	_, ofMember := shared.Greet(t.Context(), "")
	if ofMember == nil || !strings.Contains(ofMember.Error(), errDatabase.Error()) {
		t.Errorf("a member gets %v, want the whole text", ofMember)
	}
	var stranger transport.VatID
	vatwork.PublishFor(two, "device", func(_ context.Context, program transport.VatID) (greeting.Greeter, error) {
		if program == stranger {
			return greeting.Greeter{}, errDatabase
		}
		return shared, nil
	})
	vatwork.PublishFor(two, "broken", func(context.Context, transport.VatID) (greeting.Greeter, error) {
		return greeting.Greeter{}, fmt.Errorf("no device in db1.internal: %w", errcode.Private(errDatabase))
	})
	dial := func(file string) (*vatwork.Client, error) {
		return vatwork.Dial(t.Context(), vatwork.ClientConfig{Nodes: []string{string(two.Vat().ID()) + "@" + two.Vat().Addrs()[0]}, Key: file})
	}
	folder := t.TempDir()
	if err := os.Chmod(folder, 0o700); err != nil {
		t.Fatal(err)
	}
	device, err := dial(filepath.Join(folder, "device.pem"))
	if err != nil {
		t.Fatal(err)
	}
	defer device.Close()
	_, ofCall := vatwork.Find[greeting.Greeter](device, "device").Greet(t.Context(), "")
	_, ofLookup := vatwork.Lookup[greeting.Greeter](t.Context(), device, "broken")
	key, err := transport.LoadIdentity(filepath.Join(folder, "stranger.pem"))
	if err != nil {
		t.Fatal(err)
	}
	stranger = key.ID()
	_, ofDial := dial(filepath.Join(folder, "stranger.pem"))
	for what, err := range map[string]error{"calls": ofCall, "looks for an object": ofLookup, "connects": ofDial} {
		if err == nil || strings.Contains(err.Error(), "db1.internal") || !strings.Contains(err.Error(), "(details withheld)") {
			t.Errorf("a program that %s gets %v, want an error without details", what, err)
		}
	}
}

// TestPrivateAddresses calls an object that its node can't reach. Only members of the cluster learn the address.
func TestPrivateAddresses(t *testing.T) {
	nodes := nodetest.New(t)
	node, gone := nodes.Start("host"), nodes.Start("gone")
	if err := gone.Close(); err != nil {
		t.Fatal(err)
	}
	address := gone.Vat().Addrs()[0]
	lost := vat.Bootstrap[greeting.Greeter](t.Context(), node.Vat(), gone.Vat().ID(), address)
	vatwork.PublishFor(node, "device", func(context.Context, transport.VatID) (greeting.Greeter, error) { return lost, nil })
	device, err := vatwork.Dial(t.Context(), vatwork.ClientConfig{Nodes: []string{string(node.Vat().ID()) + "@" + node.Vat().Addrs()[0]}})
	if err != nil {
		t.Fatal(err)
	}
	defer device.Close()
	if _, err := lost.Greet(t.Context(), ""); err == nil || !strings.Contains(err.Error(), address) {
		t.Errorf("a member gets %v, want the address", err)
	}
	_, err = vatwork.Find[greeting.Greeter](device, "device").Greet(t.Context(), "")
	if err == nil || strings.Contains(err.Error(), address) || !strings.Contains(err.Error(), "(details withheld)") {
		t.Errorf("a device gets %v, want an error without the address", err)
	}
}

// TestPanicForStranger connects with an unknown key to a node whose function panics then. The node must survive that.
func TestPanicForStranger(t *testing.T) {
	node := nodetest.New(t).Start("host")
	vatwork.PublishFor(node, "device", func(context.Context, transport.VatID) (greeting.Greeter, error) {
		panic("no device in db1.internal")
	})
	_, err := vatwork.Dial(t.Context(), vatwork.ClientConfig{Nodes: []string{string(node.Vat().ID()) + "@" + node.Vat().Addrs()[0]}})
	if err == nil || strings.Contains(err.Error(), "db1.internal") || !strings.Contains(err.Error(), "(details withheld)") {
		t.Errorf("Dial() = %v, want an error without details", err)
	}
}

func greetAs(t *testing.T, x greeting.Greeter, want string) {
	t.Helper()
	if text, err := x.Greet(t.Context(), ""); err != nil || text != "Hello, "+want+"!" {
		t.Errorf("Greet() = %q, %v, want %s", text, err, want)
	}
}

// startLogin starts a node that admits every client. dial connects a client without a key.
func startLogin(t *testing.T, sim *nodetest.Simulation, sessions int) (dial func() (*vatwork.Client, error)) {
	node := sim.Start("front", func(c *vatwork.Config) { c.Limits.Sessions = sessions })
	vatwork.PublishFor(node, "login", func(context.Context, transport.VatID) (greeting.Greeter, error) {
		return greeting.NewGreeter(deviceGreeter("stranger")), nil
	})
	return func() (*vatwork.Client, error) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		client, err := vatwork.Dial(ctx, vatwork.ClientConfig{Nodes: []string{string(node.Vat().ID()) + "@" + node.Vat().Addrs()[0]}})
		if err == nil {
			t.Cleanup(func() { client.Close() })
		}
		return client, err
	}
}

func TestUnknownClientReachesOnlyTheLogin(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, dial, back := t.Context(), startLogin(t, sim, 0), sim.Start("back")
		for name, node := range map[string]*vatwork.Node{"near": sim.Node("front"), "far": back} {
			if err := vatwork.Publish(ctx, node, name, greeting.NewGreeter(deviceGreeter("member"))); err != nil {
				t.Fatal(err)
			}
		}
		client, err := dial()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := vatwork.Find[greeting.Greeter](client, "login").Greet(ctx, ""); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"near", "far"} {
			if _, err := vatwork.Lookup[greeting.Greeter](ctx, client, name); err == nil || !strings.HasSuffix(err.Error(), "there are: login") {
				t.Errorf("Lookup(%q) = %v, want that there is only the login", name, err)
			}
		}
		directory := client.Directory()
		defer directory.Release()
		if all, err := names.List(ctx, directory); err == nil {
			t.Errorf("the client can list the names: %v", all)
		}
		if err := names.Publish(ctx, directory, "near", greeting.NewGreeter(deviceGreeter("stranger"))); err == nil {
			t.Error("the client can publish a name")
		}
		other := vat.Bootstrap[greeting.Greeter](ctx, client.Vat(), back.Vat().ID(), back.Vat().Addrs()...)
		if err := other.Resolve(ctx); err == nil {
			t.Error("a node without a login admits the client")
		}
	})
}

func TestUnknownClientsLeaveRoomForMembers(t *testing.T) {
	const sessions, places = 16, 14
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, dial := t.Context(), startLogin(t, sim, sessions)
		if err := vatwork.Publish(ctx, sim.Node("front"), "near", greeting.NewGreeter(deviceGreeter("member"))); err != nil {
			t.Fatal(err)
		}
		var admitted []*vatwork.Client
		for range sessions + 4 {
			if client, err := dial(); err == nil {
				admitted = append(admitted, client)
			} else if !strings.Contains(err.Error(), "the rest of Limits.Sessions is for members") {
				t.Fatal(err)
			}
		}
		if len(admitted) != places {
			t.Fatalf("%d clients are admitted, want %d", len(admitted), places)
		}
		greetAs(t, vatwork.Find[greeting.Greeter](sim.Start("late"), "near"), "member")
		admitted[0].Close()
		time.Sleep(time.Second)
		if _, err := dial(); err != nil {
			t.Errorf("after a client has left: %v", err)
		}
	})
}

func TestCallerHasAddress(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, front, back := t.Context(), sim.Start("front"), sim.Start("back")
		hostOf := func(n *vatwork.Node) string {
			host, _, _ := strings.Cut(strings.TrimPrefix(n.Vat().Addrs()[0], "tcp!"), ":")
			return host
		}
		address := greeting.GreeterFunc(func(ctx context.Context, _ string) (string, error) {
			return fmt.Sprint(vat.Caller(ctx).Addr.Addr()), nil
		})
		if err := vatwork.Publish(ctx, back, "address", address); err != nil {
			t.Fatal(err)
		}
		reconnecting := vatwork.Find[greeting.Greeter](front, "address")
		vatwork.PublishFor(front, "proxy", func(context.Context, transport.VatID) (greeting.Greeter, error) { return reconnecting, nil })
		stranger, err := vatwork.Dial(ctx, vatwork.ClientConfig{Nodes: []string{string(front.Vat().ID()) + "@" + front.Vat().Addrs()[0]}})
		if err != nil {
			t.Fatal(err)
		}
		defer stranger.Close()
		const unknown = "invalid IP"
		for name, tt := range map[string]struct {
			x    greeting.Greeter
			want string
		}{
			"direct": {reconnecting, hostOf(front)}, "local": {address, unknown},
			"passed on": {vatwork.Find[greeting.Greeter](stranger, "proxy"), unknown},
		} {
			if got, err := tt.x.Greet(ctx, ""); got != tt.want {
				t.Errorf("%s: the address is %q, %v, want %q", name, got, err, tt.want)
			}
		}
	})
}
