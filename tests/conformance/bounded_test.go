package conformance

import (
	"context"
	"errors"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// checkBounded floods the receiver from two senders. They must be slowed down, without losses, jams or harm to others.
func (w *world) checkBounded() {
	limit := w.acceptLimit()
	n := uint32(limit/2 + 8)                                // for each sender
	if w.cell.has(awaited) || w.cell.has(balanced, fresh) { // Calls never wait for room, and new balanced references are costly.
		n = 2 * mailboxLimit
	}
	if w.cell.has(subscriber, stream, slow) { // more than are in flight, and than it may fall behind without making progress
		n = objectLimit + 4*mailboxLimit
	}
	const work = 3 * time.Second
	flood := load{
		eventAt: 2 * time.Second, window: mailboxLimit,
		work: work / time.Duration(2*n), slowWork: 3 * time.Second, slowFor: 24 * time.Second, stuckFor: 4 * time.Second,
		replyTimeout: time.Minute,
	}
	if w.cell.has(subscriber) {
		flood.slowFrom = 500 * time.Millisecond // when its stream has reached full speed
	}
	if !w.cell.has(calm) && !w.cell.has(subscriber, introducerStops) {
		flood.slowFor = flood.stuckFor // The backlog must fit into the grace period.
	}
	if w.cell.has(stuck, move|failback) {
		flood.stuckFor = 8 * time.Second
	}
	w.start(flood)
	w.subscribeToTarget()
	var scripts []<-chan struct{}
	for i, s := range w.senders {
		scripts = append(scripts, s.start(func(ctx context.Context) {
			first := uint32(i) * senderItems
			s.sendAll(ctx, first, n, 0)
			if w.cell.has(subscriber, slow) { // Nothing slows a publisher down, so it goes on.
				s.sendAll(ctx, first+n, uint32(flood.slowFor/time.Second), time.Second)
			}
		}))
	}

	time.Sleep(w.until(flood.eventAt - 500*time.Millisecond))
	w.probeNeighbor(400*time.Millisecond + w.cut.delay())
	w.checkBacklog(limit)

	w.happen()
	if w.cell.has(stuck, move|failback, byName, oneWay) && !w.cell.has(durable|subscriber) {
		isAtSpare := func(r record) bool {
			return r.isFinished && r.begins[0].node == "spare" && r.sent.After(w.timeAt(flood.eventAt))
		}
		hasGoneOn := func() bool {
			all := w.items(0, probeItem)
			return slices.ContainsFunc(all, isAtSpare) || count(all, record.succeeded) == 2*int(n) || isOver(scripts)
		}
		if !w.eventually(4*time.Second, hasGoneOn) {
			w.violated("the stuck former host holds up the senders, although the name has moved")
		}
	}
	d := work + flood.stuckFor
	if w.cell.has(slow) {
		d = work + flood.slowFor
	}
	if !w.finish(d, scripts...) {
		return
	}
	w.drain()
	w.endCut()
	w.checkFlood()
}

// subscribeToTarget begins a subscription, which takes no room in the mailbox, and must leave its limit alone.
func (w *world) subscribeToTarget() {
	if w.cell.has(private) {
		go func() {
			_, _ = vat.Ask(w.ctx, w.private, func(r *receiver, ctx context.Context) (struct{}, error) {
				return struct{}{}, r.Subscribe(ctx, api.NewReceiver(r))
			})
		}()
	} else if w.cell.has(actor|child, held) {
		go func() { _ = w.senders[0].held.Subscribe(w.ctx, w.senders[0].tail) }()
	}
	time.Sleep(10 * time.Millisecond)
}

// checkBacklog checks how much work the senders have been able to queue.
func (w *world) checkBacklog(limit int) {
	if w.cell.has(subscriber|replies|panics) || w.cell.has(object, fresh|awaited) {
		return
	}
	// Each reference has a mailbox's limit to itself while its handoff waits, or if a node proxies it separately.
	if w.cut.isEarly() || w.home == dialingClient && (w.cell.has(narrowed) || w.cell.has(handedOff, fresh)) {
		return
	}
	all := w.items(0, probeItem)
	n := count(all, func(r record) bool { return r.succeeded() && len(r.begins) == 0 })
	w.locked(func() { n -= w.deadLetters }) // They take no room. checkFlood decides whether they may be lost.
	if n > limit {
		w.violated("unbounded: %d items were accepted and haven't begun, want at most %d", n, limit)
	}
	isRefused := func(r record) bool { return exc.TypeOf(r.err) == exc.Overloaded }
	if w.cell.has(awaited, stuck) && !w.cell.has(balanced|introducerStops) && !slices.ContainsFunc(all, isRefused) {
		w.violated("unbounded: a mailbox of %d refused none of %d calls", mailboxLimit, len(all))
	}
}

func isOver(scripts []<-chan struct{}) bool {
	for _, done := range scripts {
		select {
		case <-done:
		default:
			return false
		}
	}
	return true
}

// acceptLimit returns how many items may be accepted before they begin: those in the mailbox, and those in flight.
func (w *world) acceptLimit() int {
	limit := mailboxLimit
	if w.cell.has(object, held, oneWay|stream) {
		limit = objectLimit
	}
	limit += 176 // Each sender may have 64 on a promise, before it knows the receiver.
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
	if w.cell.has(durable, stream) && errors.Is(w.firstOf(&w.streamErrors), vat.StreamMoved) { // Its items store nothing.
		isExcused = true
	}
	unreported := 0
	for _, r := range w.items(0, probeItem) {
		isRefused := exc.TypeOf(r.err) == exc.Overloaded
		switch {
		case isRefused && w.cell.has(awaited): // A full mailbox refuses calls.
		case w.cell.has(partition) || w.cut.time == amidCalls: // To a sender, it looks like a receiver that is stuck for good.
		case isRefused || errors.Is(r.err, vat.Deadlock):
			w.violated("%v was refused instead of waiting", r)
		case isExcused || w.cell.has(panics) && r.item == panicItem:
		case w.mayBeWithdrawn(r):
			if r.succeeded() {
				unreported++
			}
		case !r.isFinished:
			w.violated("%v is lost; the first error of a stream or subscription: %v", r, w.firstOf(&w.streamErrors))
		}
	}
	if w.locked(func() { unreported -= w.deadLetters }); unreported > 0 {
		w.violated("%d messages were withdrawn without a dead letter", unreported)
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
