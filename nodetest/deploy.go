package nodetest

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/sim"
	"github.com/vatwork/vatwork/transport"
)

// Each node has a host of its own, so all use the same ports.
const (
	vatPort    = 7000
	gossipPort = 7946
)

// A node that fails to restart tries again, as under systemd or Kubernetes.
const (
	restartPause = time.Second
	restartLimit = 10 * time.Minute
)

// A program describes how to start a node. Simulation.mu guards setup and set.
type program struct {
	name  string
	setup func(context.Context, *vatwork.Node) error // nil for a node from Start
	set   []func(*vatwork.Config)
	busy  chan struct{} // holds a value during a restart
}

// Deploy starts a node like Start, and calls setup to publish its objects and serve its kinds. Unlike with Start, the
// simulation can then crash and restart the node by itself: it calls setup again for each run. ctx is canceled when that run
// has stopped or crashed.
//
// If the first setup fails, so does the test, so call Deploy from the test's goroutine. If a later one fails, for example
// in a partition, the node stops and starts again a second later.
func (s *Simulation) Deploy(name string, setup func(ctx context.Context, node *vatwork.Node) error, set ...func(*vatwork.Config)) {
	s.t.Helper()
	if err := s.launch(s.define(name, setup, set)); err != nil {
		s.t.Fatalf("node %s: %v", name, err)
	}
}

func (s *Simulation) define(name string, setup func(context.Context, *vatwork.Node) error, set []func(*vatwork.Config)) *program {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := slices.IndexFunc(s.programs, func(p *program) bool { return p.name == name })
	if i < 0 {
		i, s.programs = len(s.programs), append(s.programs, &program{name: name, busy: make(chan struct{}, 1)})
	}
	s.programs[i].setup, s.programs[i].set = setup, set
	return s.programs[i]
}

func (s *Simulation) allPrograms() []*program {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.programs)
}

// launch starts a node, and runs its setup.
func (s *Simulation) launch(prog *program) error {
	s.mu.Lock()
	setup, set := prog.setup, prog.set
	s.mu.Unlock()
	p, err := s.start(prog.name, set)
	if err != nil || setup == nil {
		return err
	}
	giveUp := time.AfterFunc(restartLimit, p.cancel)
	defer giveUp.Stop() // Setup may panic.
	err = setup(p.ctx, p.node)
	if !giveUp.Stop() {
		err = errors.Join(fmt.Errorf("setup has not returned within %v: start long-running work in a goroutine", restartLimit), err)
	}
	if err != nil && !p.machine.HasCrashed() {
		return errors.Join(err, p.node.Close())
	}
	return err
}

// Node returns the latest run of the named node, which may have stopped or crashed since.
func (s *Simulation) Node(name string) *vatwork.Node { return s.latest(name).node }

func (s *Simulation) latest(name string) *process {
	for _, p := range slices.Backward(s.allProcesses()) {
		if p.name == name {
			return p
		}
	}
	panic(fmt.Sprintf("nodetest: there is no node %q", name))
}

// Restart stops a node gracefully if it is running, and starts it again with the same Config, address and data. It
// returns when the setup from Deploy has succeeded. If that takes more than ten minutes, the test fails.
func (s *Simulation) Restart(name string) {
	s.t.Helper()
	called := s.latest(name)
	hadCrashed := called.machine.HasCrashed()
	all := s.allPrograms()
	prog := all[slices.IndexFunc(all, func(p *program) bool { return p.name == name })]
	select {
	case prog.busy <- struct{}{}:
		defer func() { <-prog.busy }()
	case <-s.t.Context().Done():
		return
	}
	latest := s.latest(name)
	if hadCrashed && latest != called && latest.isRunning() { // A concurrent restart has replaced the crashed run.
		return
	}
	s.stop(latest)
	s.revive(prog)
}

// stop stops a node gracefully, or waits until it has.
func (s *Simulation) stop(p *process) {
	if p.isRunning() {
		s.world.Notef("stop %s", p.name)
	}
	if !p.machine.HasCrashed() {
		if err := p.node.Close(); err != nil {
			s.world.Notef("%s has stopped with an error: %v", p.name, err)
		}
	}
}

// revive starts a node that is down, unless the test ends first.
func (s *Simulation) revive(prog *program) {
	s.t.Helper()
	defer func() {
		if r := recover(); r != nil { // On a goroutine of Chaos, it would end the process before the seed is printed.
			s.t.Errorf("node %s: panic: %v\n\n%s", prog.name, r, debug.Stack())
		}
	}()
	for began := time.Now(); s.t.Context().Err() == nil; clock.Sleep(s.t.Context(), restartPause) {
		s.world.Notef("start %s", prog.name)
		err := s.launch(prog)
		if err == nil {
			return
		}
		if time.Since(began) >= restartLimit {
			s.t.Errorf("node %s has failed to start for %v: %v", prog.name, restartLimit, err)
			return
		}
		s.world.Notef("%s has failed to start: %v", prog.name, err)
	}
}

// boot gives p its machine, and adapts cfg to the simulated network.
func (s *Simulation) boot(p *process, cfg *vatwork.Config) error {
	p.sockets, p.machine, cfg.Logger = s.world.Boot(p.name)
	cfg.Listen = netip.AddrPortFrom(p.sockets.IP(), vatPort).String()
	cfg.Gossip = netip.AddrPortFrom(p.sockets.IP(), gossipPort).String()
	cfg.Advertise, cfg.AdvertiseGossip, cfg.Allow = "", "", s.allowFile()
	cfg.Join = s.seedsFor(p.name)
	return s.seedKey(filepath.Join(cfg.Data, "key.pem"), p.name)
}

// seedKey creates a key that depends only on the seed and the name, because vat IDs decide which node gets which shards.
func (s *Simulation) seedKey(path, name string) error {
	if _, err := os.Stat(filepath.Dir(path)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	seed := sha256.Sum256(fmt.Append(nil, s.world.Seed, "/", name))
	der, err := x509.MarshalPKCS8PrivateKey(ed25519.NewKeyFromSeed(seed[:]))
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	return os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600)
}

// Dial connects a client to the running nodes, which allow it to look up all names. The client has a host of its own, so
// faults can refer to it by name. It closes when the test ends. set modifies its Config. If no node answers, the test fails
// immediately, so call Dial from the test's goroutine.
//
// vatwork.Dial and saved.Dial work in a simulation, too. Their clients share the host "test", unless they get a node's Logger.
//
// To test a client of vatwork.PublishFor, use vatwork.Dial with only the nodes that call PublishFor, as examples/jobs
// does. The other nodes don't have its name, so its calls would wait there.
func (s *Simulation) Dial(name string, set ...func(*vatwork.ClientConfig)) *vatwork.Client {
	s.t.Helper()
	client, err := s.dial(name, set)
	if err != nil {
		s.t.Fatalf("client %s: %v", name, err)
	}
	s.t.Cleanup(func() { _ = client.Close() })
	return client
}

func (s *Simulation) dial(name string, set []func(*vatwork.ClientConfig)) (*vatwork.Client, error) {
	if name == sim.TestHost {
		return nil, errors.New("the name is reserved")
	}
	_, m, log := s.world.Boot(name)
	cfg := vatwork.ClientConfig{Name: name, Key: filepath.Join(s.folder, name+".client", "key.pem"), Logger: log}
	if err := s.seedKey(cfg.Key, name+".client"); err != nil {
		return nil, err
	}
	key, err := transport.LoadIdentity(cfg.Key)
	if err != nil {
		return nil, err
	}
	if err := s.allow(key.ID()); err != nil {
		return nil, err
	}
	for _, p := range s.running() {
		cfg.Nodes = append(cfg.Nodes, p.address())
		if err := p.node.Reload(); err != nil {
			return nil, err
		}
	}
	for _, f := range set {
		f(&cfg)
	}
	var w witness
	w, cfg.Logger = s.watch(name, m, cmp.Or(cfg.Logger, log))
	s.mu.Lock()
	s.clients = append(s.clients, name)
	s.mu.Unlock()
	client, err := vatwork.Dial(context.Background(), cfg)
	if err == nil {
		w.observe(client.Vat())
	}
	return client, err
}

func (s *Simulation) allowFile() string { return filepath.Join(s.folder, "clients.allow") }

// allow adds vats to the nodes' Config.Allow file, which it creates if necessary.
func (s *Simulation) allow(ids ...transport.VatID) error {
	var lines strings.Builder
	for _, id := range ids {
		fmt.Fprintln(&lines, id)
	}
	f, err := os.OpenFile(s.allowFile(), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString(lines.String())
	return errors.Join(err, f.Close())
}
