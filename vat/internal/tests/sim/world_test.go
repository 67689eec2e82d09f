package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/oldpeer"
	"github.com/vatwork/vatwork/vat/internal/simapi"
	"github.com/vatwork/vatwork/vat/kernel"
)

// world is one run.
type world struct {
	t       *testing.T
	plan    plan
	memory  *transport.Memory
	members []*member
	oracle  oracle

	refs       atomic.Uint32 // reference ids given
	heights    atomic.Uint64 // promise numbers given
	dispatcher *dispatcher
	ended      []life        // vats that are closed
	hurry      chan struct{} // closed when all pauses have to end
	drivers    tasks
	answers    tasks // calls that are not answered yet
	promises   tasks // promises that are not resolved yet
	failures   atomic.Int64
	alive      atomic.Int64 // objects made and not shut down
	lasting    atomic.Int64 // methods that run until their callers give up
	isClosing  atomic.Bool  // the checks are done, and the vats close
}

// member is a vat, with the references that its local code holds. After a crash it has a new life,
// which is another vat with the same name.
type member struct {
	w     *world
	name  string
	index int
	rand  *rand.Rand // guarded by mu

	mu   sync.Mutex
	life int
	over bool // the run ends: new references are released at once
	vat  *vat.Vat
	root simapi.Node
	pool []*ref
}

// life is a vat that has crashed.
type life struct {
	name string
	vat  *vat.Vat
}

// ref is a reference. A goroutine that uses it takes it out of the pool, so no other goroutine uses
// it.
type ref struct {
	id     uint32
	seq    uint32
	node   simapi.Node
	height uint64
	life   int // of the member, when the reference was put into the pool

	until context.Context // ends the calls on it; nil for most references
}

func id(name string) transport.VatID { return transport.VatID("plain:" + name) }

// run makes a run, in a bubble of its own.
func run(t *testing.T, p plan) {
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, plan: p, memory: transport.NewMemory(), hurry: make(chan struct{}), dispatcher: newDispatcher(p.seed)}
		defer w.dispatcher.end()
		w.oracle.init(w.fail, p.trouble == breaks)
		for i := range p.vats {
			m := &member{w: w, name: fmt.Sprintf("v%d", i), index: i, rand: rand.New(rand.NewPCG(p.seed, uint64(1000+i)))}
			w.members = append(w.members, m)
			m.start()
		}
		weather := make(chan struct{})
		var clouds sync.WaitGroup
		clouds.Go(func() { w.weather(weather) })
		if p.stops {
			clouds.Go(func() { w.stopEntries(weather) })
		}
		for i, m := range w.members {
			for d := range p.drivers {
				start := time.Duration(i*p.drivers+d) * time.Microsecond
				w.drivers.Go(func() {
					w.pause(start)
					m.drive(rand.New(rand.NewPCG(p.seed, uint64(100+i*10+d))))
				})
			}
		}
		w.wait("the drivers", &w.drivers)
		close(weather)
		clouds.Wait()
		w.end()
	})
}

// start starts the vat of m.
func (m *member) start() {
	w := m.w
	tcfg := transport.Config{Name: m.name, Logger: quiet}
	if m.index > 0 && m.index <= w.plan.level1 {
		tcfg.Features = 1 << vatnet.Feature_keptResults
	}
	if w.plan.old {
		tcfg.Wrap = func(c transport.Conn) transport.Conn { return oldpeer.Conn{Conn: c, HalfOfAll: true} }
	}
	network, err := w.memory.Vat(m.name, tcfg)
	if err != nil {
		w.t.Fatal(err)
	}
	if !w.plan.free {
		network = orderedNetwork{network, w.dispatcher}
	}
	var root simapi.Node
	cfg := vat.Config{
		Network:    network,
		Directory:  w.memory,
		Logger:     quiet,
		Tap:        m.tap,
		ProxyCalls: !w.plan.forward,
		Serve: func(v *vat.Vat) (capnp.Client, error) {
			c, err := m.newObject(v)
			root = c
			return capnp.Client(c.AddRef()), err
		},
	}
	for method := uint16(2); w.plan.early && method <= 7; method++ {
		cfg.EarlyReturn = append(cfg.EarlyReturn, vat.EarlyReturn{
			Interface: simapi.Node_TypeID, Method: method, Caps: [][]uint16{{0}},
		})
	}
	v, err := vat.New(cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	m.mu.Lock()
	m.vat, m.root = v, root
	m.mu.Unlock()
}

// tap prints messages with -sim.trace. In free runs, it sometimes lets other goroutines run.
func (m *member) tap(e vat.TapEvent) {
	if *traced {
		fmt.Println(line(m.name, e))
	}
	if m.w.plan.stops {
		m.checkNoAbort(e)
	}
	if m.w.plan.free && rand.IntN(3) == 0 {
		runtime.Gosched()
	}
}

// now returns the vat of m in its present life.
func (m *member) now() *vat.Vat {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.vat
}

var quiet = slog.New(slog.DiscardHandler)

// newObject makes an object at v, in one of the lives of m.
func (m *member) newObject(v *vat.Vat) (simapi.Node, error) {
	o := &object{m: m, v: v, id: m.w.oracle.newObject()}
	m.w.alive.Add(1)
	if m.w.plan.native && o.id%2 == 0 {
		return simapi.Node_ServerToClient(o), nil
	}
	made := false
	c, err := vat.Spawn[simapi.Node](v, simapi.Node_Methods, func() simapi.Node_Server {
		if made {
			m.w.alive.Add(1)
		}
		made = true
		return o
	}, vat.Supervised(actors.Policy{Restarts: 1 << 20, Backoff: time.Millisecond, MaxBackoff: time.Millisecond}))
	if err != nil {
		m.w.alive.Add(-1)
	}
	return c, err
}

// add puts a reference into the pool. It takes ownership of n.
func (m *member) add(n simapi.Node, height uint64, how string) {
	m.mu.Lock()
	r := &ref{id: m.w.refs.Add(1), node: n, height: height, life: m.life}
	m.mu.Unlock()
	m.w.oracle.born(r.id, "at %s, by %s", m.name, how)
	m.back(r)
}

// back puts a reference back into the pool. If the pool is full, back releases a random one.
func (m *member) back(r *ref) {
	m.mu.Lock()
	m.pool = append(m.pool, r)
	var gone *ref
	if r.life != m.life || m.over {
		gone, m.pool = r, m.pool[:len(m.pool)-1]
	} else if len(m.pool) > 12 {
		i := m.rand.IntN(len(m.pool))
		gone = m.pool[i]
		m.pool = append(m.pool[:i], m.pool[i+1:]...)
	}
	m.mu.Unlock()
	if gone != nil {
		gone.node.Release()
	}
}

// out takes a random reference out of the pool whose height is not above the given one. If there is
// none, it returns a new reference to the root.
func (m *member) out(height uint64) *ref {
	m.mu.Lock()
	for _, i := range m.rand.Perm(len(m.pool)) {
		if r := m.pool[i]; r.height <= height {
			m.pool = append(m.pool[:i], m.pool[i+1:]...)
			m.mu.Unlock()
			return r
		}
	}
	r := &ref{id: m.w.refs.Add(1), node: m.root.AddRef(), life: m.life}
	m.mu.Unlock()
	m.w.oracle.born(r.id, "at %s, the root", m.name)
	return r
}

// copyOf returns a new client for a reference whose height is not above the given one.
func (m *member) copyOf(height uint64) (simapi.Node, uint64) {
	r := m.out(height)
	n := r.node.AddRef()
	m.back(r)
	return n, r.height
}

// promise makes a promise with a number, which is its height. It is resolved to a reference with a
// lower height, so no promise can resolve to itself.
func (m *member) promise(number uint64) simapi.Node {
	c, resolver := vat.NewPromise[simapi.Node](m.now())
	m.mu.Lock()
	delay := time.Duration(m.rand.IntN(3000)) * time.Microsecond
	breaks := m.w.plan.trouble == breaks && m.rand.IntN(8) == 0
	m.mu.Unlock()
	m.w.promises.Go(func() {
		m.w.pause(delay)
		if breaks {
			resolver.Reject(errors.New("broken on purpose"))
			return
		}
		n, _ := m.copyOf(number - 1)
		resolver.Fulfill(n)
	})
	return c
}

// pause waits for d, or until hurry is closed.
func (w *world) pause(d time.Duration) {
	switch {
	case !w.plan.free:
		w.dispatcher.sleep(d, w.hurry)
		return
	case d < 100*time.Microsecond:
		return
	case d < 500*time.Microsecond:
		runtime.Gosched()
		return
	}
	select {
	case <-time.After(d):
	case <-w.hurry:
	}
}

// end waits until all calls are answered and all promises resolved. Then it checks that tables are
// empty, and objects shut down.
func (w *world) end() {
	for _, a := range w.members {
		for _, b := range w.members {
			if a != b {
				w.link(a, b).Free()
			}
		}
	}
	close(w.hurry)
	w.wait("answers to all calls, and promises to be resolved", &w.answers, &w.promises)
	for _, m := range w.members {
		m.mu.Lock()
		pool := m.pool
		m.pool, m.over = nil, true
		m.mu.Unlock()
		for _, r := range pool {
			r.node.Release()
		}
	}
	left := 5 * time.Second
	if w.plan.trouble == breaks {
		left = deadlines // Vats wait this long for messages of a vat that has crashed.
	}
	time.Sleep(left)
	synctest.Wait()
	w.oracle.end()
	if n := w.lasting.Load(); n > 0 {
		w.fail("%d methods run whose callers have given up\n%s", n, w.trees())
	}
	for _, m := range w.members {
		w.empty(m.name, m.vat)
	}
	if n := w.alive.Load(); n > int64(len(w.members)) {
		w.fail("%d objects were made and not shut down\n%s", n-int64(len(w.members)), w.trees())
	}
	w.isClosing.Store(true)
	for _, m := range w.members {
		m.root.Release()
		kernel.Of(m.vat).Abort()
		w.ended = append(w.ended, life{m.name, m.vat})
	}
	time.Sleep(5 * time.Second)
	for _, l := range w.ended {
		w.empty("closed "+l.name, l.vat)
	}
	if n := w.alive.Load(); n != 0 && !w.t.Failed() {
		w.fail("%d objects outlive their vats", n)
	}
}

// deadlines is longer than vats wait for messages that never come.
const deadlines = 5 * time.Minute

func (w *world) empty(name string, v *vat.Vat) {
	if tables := v.Tables(); !tables.Empty() {
		w.fail("%s has %+v left: %s\n%s", name, tables, v.Tree(), w.trees())
	}
}

// tasks counts goroutines. Unlike with a WaitGroup, more can begin during a wait.
type tasks struct{ running atomic.Int64 }

func (g *tasks) Go(f func()) {
	g.running.Add(1)
	go func() {
		defer g.running.Add(-1)
		f()
	}()
}

// wait waits for groups of tasks. The bound is in fake time, which only passes while all goroutines
// wait.
func (w *world) wait(what string, groups ...*tasks) {
	for range 100_000 {
		left := int64(0)
		for _, g := range groups {
			left += g.running.Load()
		}
		if left == 0 {
			return
		}
		time.Sleep(10 * time.Millisecond)
	}
	w.fail("no end of waiting for %s\n%s", what, w.trees())
	w.t.FailNow()
}

// fail reports the first failures. Later ones are mostly their effects.
func (w *world) fail(format string, args ...any) {
	w.t.Helper()
	if w.failures.Add(1) > 3 {
		w.t.Fail()
		return
	}
	w.t.Errorf("seed %d: %s", w.plan.seed, fmt.Sprintf(format, args...))
}

func (w *world) trees() string {
	var b strings.Builder
	for _, m := range w.members {
		fmt.Fprintf(&b, "%s %s", m.name, m.vat.Tree())
	}
	return b.String()
}

var forever = context.Background()
