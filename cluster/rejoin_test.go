package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/sim"
)

// TestRejoin starts a crashed member again at its old address, without Join, after the others have
// stopped sending it gossip.
func TestRejoin(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, _ *sim.World) {
		forget := func(c *Config) { c.Timing.DeadTime = time.Nanosecond }
		alice, bob, carol := three(t, forget)
		cfg := configOf("bob")
		forget(&cfg)
		cfg.Bind = bob.GossipAddr()
		bob.close()
		alice.sees("failed " + string(bob.id))
		carol.sees("failed " + string(bob.id))
		time.Sleep(time.Minute)
		start(t, cfg).waits(alice.id, carol.id)
		alice.sees("join " + string(bob.id))
		carol.sees("join " + string(bob.id))
	})
}

// TestRejoinSoon splits two members whose next full exchange is an hour away. They go on trying to reach each other.
func TestRejoinSoon(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, world *sim.World) {
		begin := func(name string, join ...string) *testNode {
			cfg := configOf(name)
			cfg.Join, cfg.Timing.DeadTime, cfg.Timing.PushPullInterval = join, time.Nanosecond, time.Hour
			onOwnHost(world)(&cfg)
			return start(t, cfg)
		}
		alice := begin("alice")
		bob := begin("bob", alice.GossipAddr())
		alice.waits(bob.id)
		world.Network.Partition("bob")
		for n, other := range map[*testNode]*testNode{alice: bob, bob: alice} {
			n.sees("join "+string(other.id), "failed "+string(other.id))
		}
		time.Sleep(time.Minute) // The last probes and the first attempts have timed out by then.
		world.Network.Heal()
		alice.waits(bob.id)
		bob.waits(alice.id)
	})
}

// TestContacts starts the first node of a cluster again before others have missed it. It has no seed, and finds the others
// at the addresses that it has saved.
func TestContacts(t *testing.T) {
	t.Parallel()
	saved := make(chan []string, 10)
	cfg := configOf("alice")
	unprobed(&cfg)
	cfg.SaveContacts = func(addresses []string) { saved <- addresses }
	alice := start(t, cfg)
	cfg = configOf("bob")
	unprobed(&cfg)
	cfg.Join, cfg.Timing.PushPullInterval = []string{alice.GossipAddr()}, time.Hour
	bob := start(t, cfg)
	contacts := <-saved
	if want := []string{bob.GossipAddr()}; !slices.Equal(contacts, want) {
		t.Fatalf("SaveContacts got %q, want %q", contacts, want)
	}
	at := alice.GossipAddr()
	alice.close()
	cfg = configOf("alice")
	unprobed(&cfg)
	cfg.Bind, cfg.Contacts, cfg.Timing.PushPullInterval = at, contacts, time.Hour
	start(t, cfg).waits(bob.id)
}

// TestContactsWhileBusy saves the contacts while runLater drops all tasks.
func TestContactsWhileBusy(t *testing.T) {
	var saved []string
	n := listener(Config{SaveContacts: func(addresses []string) { saved = addresses }})
	bob := newTestIdentity("bob").says("bob", netip.MustParseAddrPort("127.0.0.1:7947"), 1)
	if err := n.dir.admit(bob, time.Now()); err != nil {
		t.Fatal(err)
	}
	n.dir.join(bob, time.Now())
	for range maxTasks {
		n.later <- struct{}{}
	}
	if want := n.updateContacts(nil); len(want) != 1 || !slices.Equal(saved, want) {
		t.Errorf("SaveContacts got %q, but %q count as saved", saved, want)
	}
}

func TestContactEvery(t *testing.T) {
	for _, tt := range []struct {
		live         int
		atMost, want time.Duration
	}{
		{1, 30 * time.Second, 2 * time.Second},
		{10, 30 * time.Second, 5 * time.Second},
		{1000, 30 * time.Second, 30 * time.Second},
		{1, time.Second, time.Second},
	} {
		if got := contactEvery(tt.live, tt.atMost); got != tt.want {
			t.Errorf("contactEvery(%d, %v) = %v, want %v", tt.live, tt.atMost, got, tt.want)
		}
	}
}

func TestHasAddress(t *testing.T) {
	for ip, want := range map[string]bool{"127.0.0.1": true, "192.0.2.1": false} { // 192.0.2.1 is reserved for documentation
		if got := hasAddress(netip.MustParseAddr(ip)); got != want {
			t.Errorf("hasAddress(%s) = %v, want %v", ip, got, want)
		}
	}
}

// TestKeepTrying starts a node before its seed. It does not wait for its next full exchange.
func TestKeepTrying(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0") // holds a port
	if err != nil {
		t.Fatal(err)
	}
	cfg := configOf("alice")
	cfg.Join, cfg.KeepTrying, cfg.Timing.StreamTimeout = []string{l.Addr().String()}, true, 100*time.Millisecond
	cfg.Timing.PushPullInterval = time.Hour
	alice := start(t, cfg)
	l.Close()
	seed := configOf("bob")
	seed.Bind = cfg.Join[0]
	bob := start(t, seed)
	alice.waits(bob.id)
	bob.waits(alice.id)
}

// TestSeedSilent joins by a seed that accepts connections and never answers. Neither Close nor a Start whose context ends
// waits for it.
func TestSeedSilent(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	cfg := configOf("alice")
	cfg.Join, cfg.KeepTrying, cfg.Timing.StreamTimeout = []string{l.Addr().String()}, true, time.Hour
	ctx, cancel := context.WithCancel(t.Context())
	seed := func() {
		conn, err := l.Accept()
		if err != nil {
			t.Error(err)
			return
		}
		t.Cleanup(func() { conn.Close() })
	}
	go func() {
		seed()
		cancel()
	}()
	if _, err := Start(ctx, cfg); !errors.Is(err, context.Canceled) {
		t.Errorf("start: %v", err)
	}
	l.Close()
	alice := start(t, cfg) // The seed refuses the connection, but Start succeeds.
	if l, err = net.Listen("tcp", cfg.Join[0]); err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	seed()
	alice.close()
}

// TestStartGivenUp ends the context of Start when one seed has answered, and the next one has not. The first one learns that
// the node has left.
func TestStartGivenUp(t *testing.T) {
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	alice := start(t, configOf("alice"))
	cfg := configOf("bob")
	cfg.Join, cfg.KeepTrying, cfg.Timing.StreamTimeout = []string{alice.GossipAddr(), silent.Addr().String()}, true, time.Hour
	cfg.Timing.ProbeInterval, cfg.Timing.ProbeTimeout = time.Hour, time.Minute // Start waits that long for the second seed.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	started := make(chan error)
	go func() {
		_, err := Start(ctx, cfg)
		started <- err
	}()
	alice.sees("join " + string(cfg.ID))
	conn, err := silent.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	cancel()
	if err := <-started; !errors.Is(err, context.Canceled) {
		t.Errorf("Start() = %v, want %v", err, context.Canceled)
	}
	alice.sees("leave " + string(cfg.ID))
}

// TestAdmissionUnknownMember admits a member that the gossip has not reported yet.
func TestAdmissionUnknownMember(t *testing.T) {
	mute := func(name string, join ...string) *testNode {
		cfg := configOf(name)
		cfg.Join = join
		cfg.Timing.GossipInterval, cfg.Timing.PushPullInterval = time.Hour, time.Hour
		cfg.Timing.ProbeInterval = time.Hour // Probes carry news, too.
		return start(t, cfg)
	}
	alice := mute("alice")
	bob := mute("bob", alice.GossipAddr())
	carol := mute("carol", bob.GossipAddr())
	admission := NewAdmission()
	admission.follow(alice.Node)
	if alice.Addresses(carol.id) != nil {
		t.Error("the news came")
	}
	if err := admission.Admit(t.Context(), carol.id); err != nil {
		t.Error(err)
	}
}

// TestJoinNameUnresolved starts a node whose only seed is a name without an address, like a headless service whose first
// member is just starting. Later the name resolves to the node itself and to another member.
func TestJoinNameUnresolved(t *testing.T) {
	var mu sync.Mutex
	var addresses []netip.Addr
	lookup := func(_ context.Context, _, host string) ([]netip.Addr, error) {
		mu.Lock()
		defer mu.Unlock()
		if len(addresses) == 0 || host != "vat.example" {
			return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
		}
		return addresses, nil
	}
	bob := start(t, configOf("bob"))
	port := netip.MustParseAddrPort(bob.GossipAddr()).Port()
	cfg := configOf("alice")
	cfg.Bind = fmt.Sprintf("127.0.0.2:%d", port)
	cfg.Join, cfg.KeepTrying, cfg.lookupHost = []string{fmt.Sprintf("vat.example:%d", port)}, true, lookup
	alice := start(t, cfg)
	mu.Lock()
	addresses = []netip.Addr{netip.MustParseAddr("127.0.0.2"), netip.MustParseAddr("127.0.0.1")}
	mu.Unlock()
	alice.waits(bob.id)
	bob.waits(alice.id)
}

// TestJoinOnlyItself starts the first node of a headless service.
func TestJoinOnlyItself(t *testing.T) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	free.Close()
	cfg := configOf("alice")
	cfg.Bind, cfg.Join = free.Addr().String(), []string{free.Addr().String()}
	start(t, cfg)
}

// TestJoinOtherPort joins at a port that belongs to something else, like the vat of a member.
func TestJoinOtherPort(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, _ = conn.Read(make([]byte, 1))
			_ = conn.(*net.TCPConn).CloseWrite()
			_, _ = io.Copy(io.Discard, conn)
			conn.Close()
		}
	}()
	cfg := configOf("alice")
	cfg.Join = []string{l.Addr().String()}
	if n, err := Start(t.Context(), cfg); err == nil {
		t.Error("joined nobody", n.Close())
	} else if !strings.Contains(err.Error(), "not the address of its vat") {
		t.Errorf("Start() = %v, want advice on the address", err)
	}
}

// TestAloneWarned starts a node whose seed does not answer. The seed may be starting, too, so the warning comes later.
func TestAloneWarned(t *testing.T) {
	sim.Run(t, 1, func(t *testing.T, world *sim.World) {
		seed := netip.AddrPortFrom(world.Network.Boot("seed").IP(), 7946).String()
		log := newJournal()
		cfg := configOf("alice")
		cfg.Join, cfg.KeepTrying, cfg.Logger = []string{seed}, true, log.logger()
		start(t, cfg)
		if len(log.lines("level=INFO", "no member answers")) != 1 || len(log.lines("level=WARN")) > 0 {
			t.Errorf("Start logs %q, want that no member answers, and no warning", log.lines())
		}
		time.Sleep(aloneAfter + time.Second)
		if len(log.lines("level=WARN", "still alone", seed)) != 1 {
			t.Errorf("after %v, the log is %q, want a warning that names the seed", aloneAfter, log.lines())
		}
	})
}

// TestListenAgain listens at the same port again and again while the program starts processes. Each of them shares the sockets of the
// program for a moment, also those that are closed meanwhile.
func TestListenAgain(t *testing.T) {
	var starting sync.WaitGroup
	stop := make(chan struct{})
	for range 4 {
		starting.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					_ = exec.Command("/nowhere/program").Run() // fails in the new process
				}
			}
		})
	}
	bind := netip.MustParseAddrPort("127.0.0.1:0")
	for range 200 {
		socket, at, err := listen(bind, quiet)
		if err != nil {
			t.Error(err)
			break
		}
		if bind = at; discard(socket) != nil {
			t.Error("discard has failed")
		}
	}
	close(stop)
	starting.Wait()
}

// TestSeedWithZeros resolves a seed whose port begins with a zero. It gets the address that the member has for itself.
func TestSeedWithZeros(t *testing.T) {
	n := listener(Config{lookupHost: net.DefaultResolver.LookupNetIP})
	defer n.stop()
	if got, err := n.resolve(t.Context(), "127.0.0.1:07946"); err != nil || len(got) != 1 || got[0] != "127.0.0.1:7946" {
		t.Errorf("resolve() = %q, %v, want 127.0.0.1:7946", got, err)
	}
}
