package soak

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/examples/threeparty"
	"github.com/vatwork/vatwork/internal/subprocess"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// patience is how long a worker waits for an answer. All faults are shorter.
const patience = 30 * time.Second

// An order for a process has at most one field set.
type (
	order struct {
		Peers   map[string]peer // the other vats, by name
		Work    int             // start this number of workers
		Rest    bool            // stop the workers
		Account bool            // report an Account
	}
	peer struct {
		ID   transport.VatID
		Addr string
	}
	report struct {
		Self    peer
		Account Account
	}
)

// An Account counts what a process has done and what it holds.
type Account struct {
	Calls      uint64 // calls that returned the right answer
	Failed     map[string]uint64
	Violations []string
	Handoffs   vat.Handoffs
	Tables     vat.Tables
	HeapMB     float64
	RSSMB      float64
	Goroutines int
}

// player is the vat of one process, with its workers.
type player struct {
	name  string
	vat   *vat.Vat
	self  ref.Ref // its own bootstrap capability
	where peer

	mu      sync.Mutex
	peers   map[string]peer
	account Account
	resting atomic.Bool // ends the workers
	workers sync.WaitGroup
}

// Play runs a vat that carries out the orders of in until in ends.
func Play(name, folder string, in io.Reader, out io.Writer) error {
	p := &player{name: name, account: Account{Failed: map[string]uint64{}}}
	err := p.start(folder, vat.Config{
		OfferBy: p.serve,
		Limits:  vat.Limits{Dial: 3 * time.Second, Handoff: 5 * time.Second, Kept: 10 * time.Second},
		Logger:  slog.New(slog.NewTextHandler(faults{p}, &slog.HandlerOptions{Level: slog.LevelError})),
	})
	if err != nil {
		return err
	}
	defer kernel.Of(p.vat).Abort()
	return subprocess.Serve(in, out, p.obey)
}

// start starts the vat, whose key is in folder.
func (p *player) start(folder string, cfg vat.Config) error {
	id, err := transport.LoadIdentity(filepath.Join(folder, "key"))
	if err != nil {
		return err
	}
	cfg.Network, err = transport.ListenTLS("127.0.0.1:0", id, transport.Config{Name: p.name, Logger: cfg.Logger})
	if err != nil {
		return err
	}
	p.where = peer{id.ID(), cfg.Network.Addrs()[0]}
	cfg.Directory, cfg.EarlyReturn = p, threeparty.EarlyReturns()
	p.vat, err = vat.New(cfg)
	return err
}

func (p *player) obey(_ context.Context, o order) any {
	r := report{Self: p.where}
	switch {
	case o.Peers != nil:
		p.mu.Lock()
		p.peers = o.Peers
		p.mu.Unlock()
	case o.Work > 0:
		p.resting.Store(false)
		for range o.Work {
			p.workers.Go(func() {
				for !p.resting.Load() {
					p.round()
				}
			})
		}
	case o.Rest:
		p.resting.Store(true)
		p.workers.Wait()
	case o.Account:
		r.Account = p.total()
	}
	return r
}

// Addresses implements vat.Directory.
func (p *player) Addresses(id transport.VatID) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, x := range p.peers {
		if x.ID == id {
			return []string{x.Addr}
		}
	}
	return nil
}

// anyOf returns a random name.
func anyOf(names []string) string { return names[rand.IntN(len(names))] }

// bootstrap returns the bootstrap capability of a vat.
func (p *player) bootstrap(ctx context.Context, name string) (to ref.Ref, release func()) {
	if name == p.name {
		return p.self, func() {}
	}
	p.mu.Lock()
	id := p.peers[name].ID
	p.mu.Unlock()
	to = vat.Bootstrap[ref.Ref](ctx, p.vat, id)
	return to, to.Release
}

func (p *player) violated(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.account.Violations) < 20 {
		p.account.Violations = append(p.account.Violations, p.name+": "+fmt.Sprintf(format, args...))
	}
}

// count counts a call that ended with err.
func (p *player) count(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err == nil {
		p.account.Calls++
		return
	}
	p.account.Failed[reason(err)]++
}

// total returns the account. It collects garbage first, to count only memory that is in use.
func (p *player) total() Account {
	debug.FreeOSMemory()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	p.mu.Lock()
	a := p.account
	a.Failed = maps.Clone(a.Failed)
	p.mu.Unlock()
	a.Handoffs, a.Tables = p.vat.Handoffs(), p.vat.Tables()
	a.HeapMB, a.RSSMB = float64(m.HeapInuse)/(1<<20), rss()
	a.Goroutines = runtime.NumGoroutine()
	return a
}

// faults records what the vat logs as errors. An object that panics does so on purpose.
type faults struct{ *player }

func (f faults) Write(line []byte) (int, error) {
	if !bytes.Contains(line, []byte("method panicked")) {
		f.violated("%s", bytes.TrimSpace(line))
	}
	return len(line), nil
}

// rss returns the resident memory of the process in MiB, or 0 where the system has no /proc.
func rss() float64 {
	var total, resident int
	if statm, err := os.ReadFile("/proc/self/statm"); err == nil {
		_, _ = fmt.Sscan(string(statm), &total, &resident)
	}
	return float64(resident*os.Getpagesize()) / (1 << 20)
}
