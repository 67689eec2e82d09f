package sim

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"runtime"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/simapi"
)

// drive runs one goroutine of local code.
func (m *member) drive(r *rand.Rand) {
	for _, other := range m.w.members {
		if other != m && r.IntN(2) == 0 {
			m.add(simapi.Node(m.now().Bootstrap(forever, id(other.name))), 0, "bootstrap")
		}
	}
	for range m.w.plan.steps {
		m.step(r)
		m.w.pause(time.Duration(r.IntN(900)) * time.Microsecond)
	}
}

// step does one thing with one reference.
func (m *member) step(r *rand.Rand) {
	x := m.out(math.MaxUint64)
	defer func() {
		if x != nil {
			m.back(x)
		}
	}()
	switch n := r.IntN(100); {
	case n < 50:
		for range 1 + r.IntN(8) {
			m.note(r, x)
			m.linger(r)
		}
	case n < 60:
		given, height := m.copyOf(math.MaxUint64)
		placed := false // stays false if the reference is known to be broken
		ans, release := x.node.Give(forever, func(p simapi.Reference) error {
			placed = true
			p.SetHeight(height)
			return p.SetNode(given)
		})
		if !placed {
			given.Release()
		}
		m.w.answers.Go(func() { _, _ = ans.Struct(); release() })
	case n < 92:
		m.ask(r, x, n)
	case n < 93:
		m.subscribe(r, x)
	case n < 95:
		number := m.w.heights.Add(1)
		m.add(m.promise(number), number, "promise")
	case n < 98:
		m.add(x.node.AddRef(), x.height, fmt.Sprintf("again %d", x.id))
	default:
		x.node.Release()
		x = nil
	}
}

// linger pauses between two calls on one reference, for about as long as a message takes.
func (m *member) linger(r *rand.Rand) {
	if r.IntN(3) == 0 {
		m.w.pause(time.Duration(r.IntN(250)) * time.Microsecond)
	}
}

// note makes one numbered call.
func (m *member) note(r *rand.Rand, x *ref) {
	x.seq++
	seq, id := x.seq, x.id
	mood, canceled := simapi.Node_Mood_plain, false
	switch n := r.IntN(40); {
	case n < 4:
		mood = simapi.Node_Mood_slow
	case m.w.plan.trouble >= calls && n < 6 && !m.w.plan.native:
		mood = simapi.Node_Mood_panics
	case m.w.plan.trouble >= calls && n < 8:
		mood = simapi.Node_Mood_fails
	case m.w.plan.trouble >= calls && n < 11:
		canceled = true
	}
	within := forever
	if x.until != nil {
		within = x.until
	}
	m.w.oracle.made(id, seq, canceled || x.until != nil)
	ctx, cancel := context.WithCancel(within)
	ans, release := x.node.Note(ctx, func(p simapi.Node_note_Params) error {
		p.SetRef(id)
		p.SetSeq(seq)
		p.SetMood(mood)
		return nil
	})
	if canceled && r.IntN(2) == 0 && x.until == nil { // in go-capnp, release may wait for the results
		release() // cancels, too
	}
	m.w.answers.Go(func() {
		defer release()
		defer cancel()
		if canceled {
			runtime.Gosched()
			cancel()
		}
		_, err := ans.Struct()
		m.w.oracle.answered(id, seq, err, mood >= simapi.Node_Mood_panics)
	})
}

// subscribe makes a call that lasts until it is canceled. Calls on its results wait in vain. With plan.old, subscribe
// makes no calls on the results, because the method would run for as long as they wait.
func (m *member) subscribe(r *rand.Rand, x *ref) {
	ctx, cancel := context.WithCancel(forever)
	f, release := x.node.Slow(ctx, withHeight(lasting))
	y := &ref{id: m.w.refs.Add(1), node: f.Node().AddRef(), until: ctx}
	m.w.oracle.born(y.id, "at %s, by a subscription to %d", m.name, x.id)
	for range r.IntN(4) {
		if !m.w.plan.old {
			m.note(r, y)
		}
		m.linger(r)
	}
	linger := time.Duration(r.IntN(3000)) * time.Microsecond
	m.w.answers.Go(func() {
		m.w.pause(linger)
		cancel()
		y.node.Release()
		release()
	})
}

// ask makes a call that returns a capability. The capability is used at once, by pipelining, or when it
// has arrived.
func (m *member) ask(r *rand.Rand, x *ref, n int) {
	height := m.w.heights.Add(1)
	below := height - 1
	if r.IntN(3) == 0 {
		below = 0
	}
	ctx, cancel := context.WithCancel(forever)
	if m.w.plan.fronts && r.IntN(3) == 0 {
		n = fronting
	}
	q := m.asking(ctx, x, n, height, below)
	y := &ref{id: m.w.refs.Add(1), height: height, life: x.life}
	m.w.oracle.born(y.id, "at %s, by %s on %d", m.name, q.what, x.id)
	canceled := false
	if r.IntN(3) > 0 {
		y.node = q.Node().AddRef()
		for range r.IntN(6) {
			m.note(r, y)
			m.linger(r)
		}
		m.back(y)
	} else if m.w.plan.fronts && m.w.plan.trouble >= calls {
		canceled = r.IntN(4) == 0
	}
	linger := time.Duration(r.IntN(1500)) * time.Microsecond
	late := !y.node.IsValid()
	if !late && r.IntN(4) == 0 { // y keeps the call going
		q.release()
		cancel()
		return
	}
	if canceled {
		m.w.answers.Go(func() {
			m.w.pause(linger)
			cancel()
		})
	}
	m.w.answers.Go(func() {
		defer q.release()
		defer cancel()
		got, err := q.Struct()
		if !canceled {
			m.w.oracle.asked(q.what, x.id, err)
		}
		if late && err == nil {
			y.node = got.Node().AddRef()
			m.back(y)
		}
		m.w.pause(linger)
	})
}

// asked is a call that returns a capability.
type asked struct {
	what string
	simapi.Reference_Future
	release capnp.ReleaseFunc
}

// fronting makes asking request a front. The numbers that step draws are smaller.
const fronting = 100

func (m *member) asking(ctx context.Context, x *ref, n int, height, below uint64) asked {
	switch {
	case n < 70:
		f, release := x.node.Take(ctx, withHeight(below))
		return asked{"take", f, release}
	case n < 76:
		return m.askingWith(ctx, "pass", x.node.Pass, below)
	case n < 82:
		f, release := x.node.Make(ctx, nil)
		return asked{"make", f, release}
	case n < 87:
		f, release := x.node.Late(ctx, withHeight(height))
		return asked{"late", f, release}
	case n < fronting:
		f, release := x.node.Slow(ctx, withHeight(below))
		return asked{"slow", f, release}
	}
	return m.askingWith(ctx, "front", x.node.Front, below)
}

func withHeight(height uint64) func(simapi.Reference) error {
	return func(p simapi.Reference) error { p.SetHeight(height); return nil }
}

// askingWith calls method with a reference whose height is not above the given one.
func (m *member) askingWith(ctx context.Context, what string,
	method func(context.Context, func(simapi.Reference) error) (simapi.Reference_Future, capnp.ReleaseFunc), height uint64) asked {
	given, _ := m.copyOf(height)
	placed := false
	f, release := method(ctx, func(p simapi.Reference) error { placed = true; return p.SetNode(given) })
	if !placed {
		given.Release()
	}
	return asked{what, f, release}
}
