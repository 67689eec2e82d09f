package conformance

import (
	"context"
	"errors"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/saved"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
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
		} else if w.cell.has(stuck) {
			pause += max(0, w.until(w.load.stuckFor))
		} else if w.cell.has(replies) {
			pause += light.replyTimeout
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
	time.Sleep(time.Second) // for duplicates
	for _, r := range w.items(0, probeItem) {
		switch {
		case len(r.begins) > 1:
			w.violated("%v ran twice", r)
		case r.succeeded() && !r.isFinished && w.cell.has(awaited) && !w.cell.has(subscriber):
			w.violated("%v succeeded without running", r)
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
	latest := map[string]record{}
	for _, r := range w.items(0, probeItem) {
		if len(r.begins) == 0 {
			continue
		}
		this, scope := r.begins[0], ""
		if w.isFaulty() { // A host that the sender has given up on may still run the calls that it has.
			scope = this.node
		}
		if last, ok := latest[scope]; ok {
			// A pool's workers run in parallel, so only the clock can tell their order.
			if before := last.begins[0]; this.at.Before(before.at) || this.index < before.index && !w.cell.has(pool) {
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
	time.Sleep(3 * time.Second) // for names and shards to settle
	if w.cell.has(handedOff) && !w.cell.has(introducerStops) {
		w.sim.Kill(w.sim.Node("introducer"))
	}
	const probes = 4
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

// checkBounded floods the receiver from two senders. They must be slowed down, without losses, jams or harm to others.
func (w *world) checkBounded() {
	limit := w.acceptLimit()
	n := uint32(limit/2 + mailboxLimit) // for each sender
	if w.cell.has(awaited) || w.cell.has(balanced, fresh) { // Calls never wait for room, and new balanced references are costly.
		n = 2 * mailboxLimit
	}
	const work = 3 * time.Second
	flood := load{
		eventAt: 2 * time.Second, window: mailboxLimit,
		work: work / time.Duration(2*n), slowWork: time.Second, slowFor: 24 * time.Second, stuckFor: 4 * time.Second,
		replyTimeout: time.Minute,
	}
	if !w.cell.has(calm) {
		flood.slowFor = flood.stuckFor // The backlog must fit into the grace period.
	}
	w.start(flood)
	var scripts []<-chan struct{}
	for i, s := range w.senders {
		scripts = append(scripts, s.start(func(ctx context.Context) { s.sendAll(ctx, uint32(i)*senderItems, n, 0) }))
	}

	time.Sleep(w.until(flood.eventAt - 500*time.Millisecond))
	w.probeNeighbor(400 * time.Millisecond)
	all := w.items(0, probeItem)
	waiting := count(all, func(r record) bool { return r.succeeded() && len(r.begins) == 0 })
	if waiting > limit && !w.cell.has(subscriber|replies|panics) && !w.cell.has(object, fresh) {
		w.violated("unbounded: %d items were accepted and haven't begun, want at most %d", waiting, limit)
	}

	w.happen()
	d := work + flood.stuckFor
	if w.cell.has(slow) {
		d = work + flood.slowFor
	}
	if !w.finish(d, scripts...) {
		return
	}
	w.drain()
	w.checkFlood()
}

// acceptLimit returns how many items may be accepted before they begin: those in the mailbox, and those in flight.
func (w *world) acceptLimit() int {
	limit := mailboxLimit
	if w.cell.has(object, held, oneWay|stream) {
		limit = objectLimit
	}
	limit += 4 * mailboxLimit
	if w.cell.has(balanced) {
		limit *= 2
	}
	return limit
}

func (w *world) probeNeighbor(patience time.Duration) {
	ctx, cancel := context.WithTimeout(w.ctx, patience)
	defer cancel()
	x, err := w.senders[0].connect(ctx, neighbor)
	if err == nil {
		defer x.Release()
		if err = x.Tell(vat.OneWay(ctx), probeItem, api.Sender{}); err == nil {
			_, err = x.Call(ctx, probeItem+1, api.Sender{})
		}
	}
	if err != nil {
		w.violated("the flood holds up another receiver: %v", err)
	}
}

func (w *world) checkFlood() {
	isExcused := w.mayRefuse() || w.cell.has(panics, stream|subscriber) || w.cell.has(subscriber) && !w.cell.has(calm|introducerStops)
	for _, r := range w.items(0, probeItem) {
		isRefused := exc.TypeOf(r.err) == exc.Overloaded
		switch {
		case isRefused && w.cell.has(awaited): // A full mailbox refuses calls.
		case isRefused || errors.Is(r.err, vat.Deadlock):
			w.violated("%v was refused instead of waiting", r)
		case isExcused || w.cell.has(panics) && r.item == panicItem:
		case !r.isFinished:
			w.violated("%v is lost", r)
		}
	}
	if !w.cell.has(replies) || isExcused || !w.cell.has(calm|move|failback|introducerStops) {
		return
	}
	isUnanswered := func(r record) bool { return r.isFinished && !r.isReplied }
	if !w.eventually(time.Second, func() bool { return count(w.items(0, probeItem), isUnanswered) == 0 }) {
		w.violated("%d replies are lost: %v", count(w.items(0, probeItem), isUnanswered), w.firstOf(&w.replyErrors))
	}
}

func (w *world) firstOf(errs *[]error) (err error) {
	w.locked(func() {
		if len(*errs) > 0 {
			err = (*errs)[0]
		}
	})
	return err
}

// checkNothingLost checks that accepted work finishes or is reported.
func (w *world) checkNothingLost() {
	l := light
	l.hops = 21
	if w.cell.has(hostStops | allStop) {
		l.stuckFor = 2 * grace
	}
	w.start(l)
	s := w.senders[0]
	done := s.start(func(ctx context.Context) {
		s.sendAll(ctx, 0, burst, 0)
		if !w.cell.has(allStop) { // Otherwise there is no host left for them.
			w.sleep(w.until(l.eventAt - pace))
			s.sendAll(ctx, burst, trailing, pace)
		}
	})
	w.happen()
	if !w.finish(max(w.until(l.stuckFor), light.stuckFor), done) {
		return
	}
	w.drain()
	w.checkStops()
	w.checkAccepted()
	if w.cell.has(file|shared, awaited) {
		w.checkWrites()
	}
}

// checkStops checks that each stop took as long as its work, and reported an error only if the work outlasted the grace period.
func (w *world) checkStops() {
	work := (burst+trailing)*w.load.work + trailing*pace + shutdownWork
	if w.cell.has(slow) {
		work += (burst + trailing) * w.load.slowWork
	} else if w.cell.has(stuck) {
		work += w.load.stuckFor
	}
	var stops []stop
	w.locked(func() { stops = w.stops })
	for _, s := range stops {
		if limit := min(work, grace) + 2*time.Second; s.took > limit {
			w.violated("%s took %v to stop, want at most %v", s.name, s.took.Round(time.Millisecond), limit)
		}
		if s.err != nil && work < grace {
			w.violated("%s had time for its work, but Close failed: %v", s.name, s.err)
		}
		if !s.isBystanderDown {
			w.violated("%s didn't wait for the Shutdown method of an idle actor", s.name)
		}
	}
}

func (w *world) checkAccepted() {
	all := w.items(0, probeItem)
	streamErr := w.firstOf(&w.streamErrors)
	// A stop that was cut off has reported its losses, and a crash takes the sender's dead letters with it.
	if w.wasCutOff() || w.cell.has(local, crash) {
		return
	}
	lost := count(all, func(r record) bool { return r.succeeded() && !r.isFinished })
	if w.cell.has(subscriber|stream) && streamErr != nil {
		lost = 0
	}
	if !w.eventually(recovery, func() (ok bool) { w.locked(func() { ok = lost <= w.deadLetters }); return ok }) {
		w.violated("%d items were accepted and didn't run, but the sender learned of fewer", lost)
	}

	// A subscription may end with an error at any event. A goroutine's or reminder's calls may be canceled when its vat stops.
	if w.isFaulty() || w.cell.has(panics, stream|subscriber) || w.cell.has(subscriber) && !w.cell.has(introducerStops) ||
		w.isSenderStopped() && !w.cell.has(running|oneWay) {
		return
	}
	for _, r := range all {
		switch {
		case r.isFinished && r.err == nil || w.cell.has(panics) && r.item == panicItem:
		case r.item < burst && !w.cell.has(fresh, plain|narrowed, stuck):
			w.violated("%v was sent before the event and didn't finish, but no stop reported that", r)
		case !w.mayRefuse():
			w.violated("%v failed during a graceful event", r)
		}
	}
	if err := w.firstOf(&w.replyErrors); err != nil && w.mustCallBack() {
		w.violated("accepted work couldn't call back: %v", err)
	}
}

// mustCallBack reports whether the chains of calls between the receiver and the sender's vat must succeed.
func (w *world) mustCallBack() bool {
	// A stopping sender doesn't wait for what its messages cause, and each hop to the neighbor makes a new reference.
	return !(w.isSenderStopped() && !w.cell.has(local) && w.cell.has(oneWay)) && !w.cell.has(handedOff, introducerStops|allStop)
}

// checkWrites checks that the writes of the calls that succeeded are there after a crash.
func (w *world) checkWrites() {
	w.sim.Kill(w.sim.Node("host"))
	w.sim.Restart("host")
	ctx, cancel := context.WithTimeout(w.ctx, recovery)
	defer cancel()
	var written []uint32
	err := vat.Retry(ctx, func() (err error) {
		written, err = saved.At[api.Receiver](w.sim.Node("host"), "receiver", w.key(target)).Written(ctx)
		return err
	})
	for _, r := range w.items(0, probeItem) {
		if r.succeeded() && !slices.Contains(written, r.item) {
			w.violated("the acknowledged write of item %d is gone: %v", r.item, err)
		}
	}
}
