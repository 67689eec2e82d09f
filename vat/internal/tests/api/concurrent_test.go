package api

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// A maker is an object whose methods return new makers, each in a different way. Its method Note checks that calls on one
// reference arrive in order.
type maker struct {
	testapi.Probe_Server
	world *world
	vat   *vat.Vat
	next  testapi.Probe // borrowed: Wait may end with a tail call to it; null for makers made by other makers

	mu    sync.Mutex
	notes map[uint32]uint32 // the last number, by reference
}

// newMaker returns a maker that is an actor.
func newMaker(w *world, v *vat.Vat) (*maker, testapi.Probe) {
	m := &maker{world: w, vat: v, notes: map[uint32]uint32{}}
	c, err := vat.Spawn[testapi.Probe](v, testapi.Probe_Methods, func() testapi.Probe_Server { return m })
	if err != nil {
		w.Error(err)
	}
	return m, c
}

// make returns a new maker, which may be an actor.
func (m *maker) make() testapi.Probe {
	if rand.IntN(2) == 0 {
		return testapi.Probe_ServerToClient(&maker{world: m.world, vat: m.vat, notes: map[uint32]uint32{}})
	}
	_, c := newMaker(m.world, m.vat)
	return c
}

func (m *maker) Note(_ context.Context, call testapi.Probe_note) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	from, n := call.Args().From(), call.Args().N()
	if last := m.notes[from]; n != last+1 {
		m.world.Errorf("reference %d: call %d came after call %d", from, n, last)
	}
	m.notes[from] = n
	return nil
}

// Self returns a new maker.
func (m *maker) Self(_ context.Context, call testapi.Probe_self) error {
	return giveBack(call, m.make())
}

// Kept returns a promise, and resolves it later.
func (m *maker) Kept(_ context.Context, call testapi.Probe_kept) error {
	r, err := call.AllocResults()
	if err != nil {
		return err
	}
	p, resolver := vat.NewPromise[testapi.Probe](m.vat)
	go resolver.Fulfill(m.make())
	return r.SetProbe(p)
}

// Wait returns a new maker, perhaps one of another vat.
func (m *maker) Wait(ctx context.Context, call testapi.Probe_wait) error {
	if m.next.IsValid() && rand.IntN(2) == 0 {
		return vat.TailCall(ctx, call, m.next, testapi.Probe.Wait, nil)
	}
	return giveBack(call, m.make())
}

// Many sets its results before it returns.
func (m *maker) Many(ctx context.Context, call testapi.Probe_many) error {
	r, err := call.AllocResults()
	if err != nil {
		return err
	}
	nested, err := r.NewNested()
	if err != nil {
		return err
	}
	if err := nested.SetProbe(m.make()); err != nil {
		return err
	}
	return vat.SetPipeline(ctx, r)
}

func (m *maker) Pass(_ context.Context, call testapi.Probe_pass) error {
	return giveBack(call, call.Args().Probe().AddRef())
}

// A user uses references as programs do: partly on other goroutines, and without waiting for results.
type user struct {
	world  *world
	makers []testapi.Probe // one of each vat
	held   []*heldRef
	others sync.WaitGroup
}

// A heldRef is a reference that a user holds.
type heldRef struct {
	testapi.Probe
	id, calls uint32
}

var heldRefs atomic.Uint32

// hold keeps the capability in a field of an answer. The answer is released when it has arrived, here or
// on another goroutine.
func (u *user) hold(field testapi.Probe, err func() error, release func()) {
	u.held = append(u.held, &heldRef{Probe: field.AddRef(), id: heldRefs.Add(1)})
	u.await(err, release)
}

func (u *user) await(err func() error, release func()) {
	end := func() {
		if err := err(); err != nil {
			u.world.Error(err)
		}
		release()
	}
	if rand.IntN(3) == 0 {
		end()
	} else {
		u.others.Go(end)
	}
}

func (u *user) maker() testapi.Probe { return u.makers[rand.IntN(len(u.makers))] }

// obtain gets a new maker.
func (u *user) obtain(ctx context.Context) {
	switch rand.IntN(4) {
	case 0:
		a, release := u.maker().Self(ctx, nil)
		u.hold(a.Probe(), func() error { _, err := a.Struct(); return err }, release)
	case 1:
		a, release := u.maker().Kept(ctx, nil)
		u.hold(a.Probe(), func() error { _, err := a.Struct(); return err }, release)
	case 2:
		a, release := u.maker().Wait(ctx, nil)
		u.hold(a.Probe(), func() error { _, err := a.Struct(); return err }, release)
	case 3:
		a, release := u.maker().Many(ctx, nil)
		u.hold(a.Nested().Probe(), func() error { _, err := a.Struct(); return err }, release)
	}
}

// use does something random with a reference.
func (u *user) use(ctx context.Context) {
	r := u.held[rand.IntN(len(u.held))]
	passed := func(p testapi.Reference) error { return p.SetProbe(r.AddRef()) }
	switch rand.IntN(8) {
	case 0, 1, 2, 3:
		r.calls++
		a, release := r.Note(ctx, ofNoteFrom(r.id, r.calls))
		u.await(func() error { _, err := a.Struct(); return err }, release)
	case 4:
		a, release := u.maker().Pass(ctx, passed)
		u.hold(a.Probe(), func() error { _, err := a.Struct(); return err }, release)
	case 5: // Canceling a call may or may not cancel the calls on its results.
		a, release := u.maker().Pass(ctx, passed)
		field := a.Probe().AddRef()
		b, releaseNote := field.Note(ctx, ofNoteFrom(heldRefs.Add(1), 1))
		u.others.Go(release)
		u.await(func() error {
			defer field.Release()
			if _, err := b.Struct(); !errors.Is(err, context.Canceled) {
				return err
			}
			return nil
		}, releaseNote)
	case 6:
		if err := r.Resolve(ctx); err != nil {
			u.world.Error(err)
		}
	case 7:
		if len(u.held) > 1 {
			u.held = slices.DeleteFunc(u.held, func(x *heldRef) bool { return x == r })
			u.others.Go(r.Release)
		}
	}
}

func ofNoteFrom(from, n uint32) func(testapi.Probe_note_Params) error {
	return func(p testapi.Probe_note_Params) error {
		p.SetFrom(from)
		p.SetN(n)
		return nil
	}
}

// makerOf returns the maker that the vat with the given name keeps.
func (m *member) makerOf(name string) testapi.Probe {
	m.world.Helper()
	if m.ID() == id(name) {
		return m.object.kept()
	}
	kept, release := m.reach(name).Kept(m.world.Context(), nil)
	defer release()
	r, err := kept.Struct()
	if err != nil {
		m.world.Fatal(err)
	}
	return r.Probe().AddRef()
}

// run uses references, a few at a time.
func (u *user) run(ctx context.Context, rounds int) {
	for range rounds {
		u.obtain(ctx)
		for range 3 + rand.IntN(15) {
			u.use(ctx)
		}
		for _, r := range u.held {
			u.others.Go(r.Release)
		}
		u.held = nil
		u.others.Wait()
	}
}

// TestConcurrentUsers runs several users in each of three vats. No call may fail, or overtake an earlier call on the same
// reference.
func TestConcurrentUsers(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	names := []string{"alice", "bob", "carol"}
	inWorld(t, func(w *world) {
		var makers []*maker
		for _, name := range names {
			m, c := newMaker(w, w.at(name).Vat)
			makers = append(makers, m)
			w.at(name).object.keep(c)
		}
		for i, m := range makers {
			m.next = w.at(names[i]).makerOf(names[(i+1)%len(names)])
			defer m.next.Release()
		}
		var users sync.WaitGroup
		for i := range 3 * len(names) {
			u := &user{world: w}
			for _, name := range names {
				m := w.at(names[i%len(names)]).makerOf(name)
				defer m.Release()
				u.makers = append(u.makers, m)
			}
			users.Go(func() { u.run(w.Context(), longtests.Pick(50, 500)) })
		}
		over := make(chan struct{})
		var delays sync.WaitGroup
		delays.Go(func() { w.delay(names, over) })
		users.Wait()
		close(over)
		delays.Wait()
	}, names...)
}

// delay holds back the messages between two random vats until everything else waits for them, then picks two vats again,
// until over is closed.
func (w *world) delay(names []string, over <-chan struct{}) {
	for {
		from := rand.IntN(len(names))
		link := w.link(names[from], names[(from+1+rand.IntN(len(names)-1))%len(names)])
		link.Hold()
		select {
		case <-time.After(time.Microsecond): // of fake time
			link.Free()
		case <-over:
			link.Free()
			return
		}
	}
}
