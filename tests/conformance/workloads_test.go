package conformance

import (
	"context"
	"errors"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat"
)

var workloads = map[set]func(*world){
	once:    (*world).checkAtMostOnce,
	order:   (*world).checkInOrder,
	direct:  (*world).checkDirect,
	bounded: (*world).checkBounded,
	kept:    (*world).checkNothingLost,
}

// A load is the timing of a workload. Times count from its beginning. They leave wide margins, so that verdicts don't
// depend on the schedule.
type load struct {
	eventAt time.Duration
	window  int // of a sender's calls in flight

	work         time.Duration // for each item
	slowWork     time.Duration // that a slow receiver adds
	slowFrom     time.Duration
	slowFor      time.Duration
	stuckFor     time.Duration
	hops         uint32 // if not 0, replies are chains of calls instead of messages
	replyTimeout time.Duration
}

// light never fills a mailbox. A burst is still queued at the time of the event.
var light = load{
	eventAt: 100 * time.Millisecond, window: 24,
	work: 20 * time.Millisecond, slowWork: 80 * time.Millisecond, slowFor: time.Minute, stuckFor: 3 * time.Second,
	replyTimeout: 2 * time.Second,
}

const (
	burst    = 18
	trailing = 10
	pace     = 30 * time.Millisecond
)

// finish waits for scripts. Their work takes about d, unless a crash, a partition or a stop without a next host delays it.
func (w *world) finish(d time.Duration, scripts ...<-chan struct{}) bool {
	if w.isFaulty() {
		d += recovery
	}
	d += 5 * time.Second
	deadline := time.Now().Add(d)
	for _, done := range scripts {
		if !w.await(done, time.Until(deadline)) {
			all := w.items(0, probeItem)
			w.violated("no progress: the sender hasn't finished %v after the event, and %d of %d items have run",
				d, count(all, func(r record) bool { return r.isFinished }), len(all))
			return false
		}
	}
	return true
}

// drain waits until the items that were sent successfully have run, or none has for longer than the receiver can pause.
func (w *world) drain() {
	finished := func() int { return count(w.items(0, 2*probeItem), func(r record) bool { return r.isFinished }) }
	isDrained := func() bool {
		return count(w.items(0, 2*probeItem), func(r record) bool { return r.succeeded() && !r.isFinished }) == 0
	}
	for last := -1; last != finished(); {
		last = finished()
		pause := time.Second
		if w.cell.has(slow) {
			pause += w.load.slowWork
		} else if w.cell.has(stuck | lengthy) {
			pause += max(0, w.until(w.load.stuckFor))
		} else if w.cell.has(replies) {
			pause += light.replyTimeout
		}
		if w.isTrying && w.cell.has(hostStops, savedURI|granted, fresh) { // Each link redials by itself, and no sender has waited for that.
			pause += recovery
		}
		if w.eventually(pause, isDrained) {
			return
		}
	}
}

// checkAtMostOnce checks that a call runs at most once, and that its error tells whether it may have run.
func (w *world) checkAtMostOnce() {
	w.start(light)
	s := w.senders[0]
	done := s.start(func(ctx context.Context) {
		s.sendAll(ctx, 0, burst/2, 0)
		if w.cell.has(awaited) { // This caller gives up while its call is queued.
			ctx, cancel := context.WithTimeout(ctx, light.work)
			defer cancel()
			s.send(ctx, burst)
		}
		s.sendAll(ctx, burst+1, trailing, pace)
	})
	w.happen()
	w.finish(light.stuckFor, done)
	w.drain()
	w.endCut()
	time.Sleep(time.Second) // for duplicates
	for _, r := range w.items(0, probeItem) {
		switch {
		case len(r.begins) > 1:
			w.violated("%v ran twice", r)
		case w.cell.has(local, crash): // The sender is dead, whatever its goroutines still see.
		case r.succeeded() && !r.isFinished && w.cell.has(awaited) && !w.cell.has(subscriber):
			w.violated("%v succeeded without running", r)
		case w.cell.has(noGrace) && errors.Is(r.err, vat.ErrClosed) && !errors.Is(r.err, vat.NotRun): // An abort cuts running calls off.
		case r.err != nil && len(r.begins) > 0 && !mayHaveRun(r.err):
			w.violated("%v ran, although its error says that it didn't", r)
		}
	}
}

func mayHaveRun(err error) bool {
	if errors.Is(err, vat.NotRun) {
		return false
	}
	return exc.TypeOf(err) == exc.Disconnected || errors.Is(err, vat.Panicked) ||
		errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)
}

// checkInOrder checks that calls on one reference begin in the order in which they were made.
func (w *world) checkInOrder() {
	w.start(light)
	s := w.senders[0]
	done := s.start(func(ctx context.Context) {
		for item := uint32(0); item < burst+trailing && ctx.Err() == nil; item++ {
			switch {
			case item%5 == 4 && w.cell.has(message|stream): // The order also holds between the kinds of sends.
				s.sendAs(ctx, call, item)
			case item%5 == 4 && w.cell.has(tell):
				s.sendAs(ctx, ask, item)
			default:
				s.send(ctx, item)
			}
			if item >= burst {
				w.sleep(pace)
			}
		}
	})
	w.happen()
	w.finish(light.stuckFor, done)
	w.drain()
	w.endCut()
	latest := map[string]record{}
	for _, r := range w.items(0, probeItem) {
		if len(r.begins) == 0 {
			continue
		}
		this, scope := r.begins[0], ""
		// A host that the sender has given up on may still run the calls that it has. The sender of a name that has moved gives
		// up on a stuck host, because checkBounded requires that.
		if w.isFaulty() || w.cell.has(find, stuck, move|failback) {
			scope = this.node
		}
		if last, ok := latest[scope]; ok {
			before := last.begins[0]
			hasOvertaken := this.index < before.index
			if w.cell.has(pool) {
				// Workers run in parallel, and one may be slow to begin the item that it has taken. An item that has lost
				// its place in the queue waits for another item's work.
				hasOvertaken = before.at.Sub(this.at) > light.work/2
			}
			if hasOvertaken {
				w.violated("item %d began on %s before item %d on %s", r.item, this.node, last.item, before.node)
			}
		}
		latest[scope] = r
	}
	if len(latest) == 0 {
		w.violated("no item has run")
	}
}

// checkDirect checks that a reference no longer needs its introducer, and that a name leads to whoever has it now.
func (w *world) checkDirect() {
	w.start(light)
	s := w.senders[0]
	done := s.start(func(ctx context.Context) { s.sendAll(ctx, 0, 6, 0) })
	w.happen()
	if !w.finish(light.stuckFor, done) {
		return
	}
	w.drain()
	w.endCut()
	time.Sleep(3 * time.Second) // for names and shards to settle
	if w.cell.has(handedOff) && !w.cell.has(introducerStops) {
		w.sim.Kill(w.sim.Node("introducer"))
	}
	if w.home == listeningClient && w.cell.has(held) && !w.cell.has(byName) {
		w.sim.Kill(w.sim.Node("host"))
	}
	const probes = 4
	if w.cell.has(durable, stream) { // Its items store nothing, so the stream fails after a move. The probes are a new one.
		w.finish(0, s.start(func(ctx context.Context) { s.sendAll(ctx, probeItem+probes, 1, pace) }))
	}
	if !w.finish(0, s.start(func(ctx context.Context) { s.sendAll(ctx, probeItem, probes, pace) })) {
		return
	}
	if w.mayRefuse() && !w.cell.has(reconnecting) {
		return // The reference may have broken with its host.
	}
	w.drain()
	for _, r := range w.items(probeItem, probeItem+probes) {
		if !r.isFinished {
			w.violated("%v didn't arrive after the event", r)
			continue
		}
		node := r.begins[0].node
		if w.cell.has(subscriber) {
			w.locked(func() { node = w.publishers[r.item] })
		}
		if owners := w.owners(); !slices.Contains(owners, node) {
			w.violated("item %d went to %s, but the receiver is at %v", r.item, node, owners)
		}
	}
}

// owners returns the nodes that have the target after the event.
func (w *world) owners() []string {
	switch {
	case w.cell.has(move | failback):
		return []string{"spare"}
	case w.cell.has(balanced) && !w.cell.has(durable), w.cell.has(inDatabase, hostStops|crash|partition):
		return []string{"host", "spare"}
	}
	return []string{"host"}
}
