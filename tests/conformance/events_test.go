package conformance

import (
	"errors"
	"io"
	"sync"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/vat/kernel"
)

const (
	defaultGrace = 10 * time.Second
	lengthyWork  = 45 * time.Second
	partitionFor = 20 * time.Second // long enough for both sides to give up on each other
	recovery     = 20 * time.Second // from the end of a crash or a partition until all works again
)

// grace returns Config.Grace of all members.
func (w *world) grace() time.Duration {
	switch {
	case w.cell.has(longGrace):
		return 4 * time.Minute
	case w.cell.has(noGrace):
		return -1
	}
	return defaultGrace
}

// A stop is a graceful stop of a node or client.
type stop struct {
	name            string
	took            time.Duration
	err             error
	isBystanderDown bool
}

// happen waits for the workload's time, and then runs the cell's event to its end.
func (w *world) happen() {
	time.Sleep(w.until(w.load.eventAt))
	switch w.cell & event.all {
	case calm:
		w.sufferCut()
	case renamed, join:
		w.move()
	case failback:
		spare := w.run("spare")
		w.must(w.publishReceivers(w.ctx, spare.node, spare.receivers, vatwork.InGroup()))
	case hostStops:
		w.stop("host")
		w.restartHost()
	case senderStops:
		w.stop("sender")
	case introducerStops:
		w.stop("introducer")
	case allStop:
		names := w.members()
		if w.hasWorker() {
			names = append(names, gateway)
		}
		w.stop(names...)
	case crash:
		if w.hasWorker() {
			w.must(kernel.Of(w.run("host").worker.Vat()).Abort())
		} else {
			w.sim.Kill(w.sim.Node("host"))
		}
		time.Sleep(time.Second)
		w.restartHost()
	case partition:
		w.partition()
	}
}

func (w *world) restartHost() {
	if w.hasWorker() {
		w.restartWorker()
	} else {
		w.sim.Restart("host")
	}
}

func (w *world) members() []string {
	names := []string{"host"}
	if w.hasSpare() {
		names = append(names, "spare")
	}
	if w.cell.has(handedOff) {
		names = append(names, "introducer")
	}
	if !w.cell.has(local) {
		names = append(names, "sender")
	}
	return names
}

// stop stops members gracefully, all at once.
func (w *world) stop(names ...string) {
	var stops sync.WaitGroup
	for _, name := range names {
		member, r := w.from.(io.Closer), w.run(name)
		switch {
		case name == "host" && w.hasWorker():
			member = r.worker
		case name == gateway:
			member = w.sim.Node("host")
		case name != "sender":
			member = w.sim.Node(name)
		}
		stops.Go(func() {
			began := time.Now()
			err := member.Close()
			w.t.Logf("%s stopped in %v: %v", name, time.Since(began), err)
			w.locked(func() {
				w.stops = append(w.stops, stop{name, time.Since(began), err, name != "host" || r.isBystanderDown})
			})
		})
	}
	stops.Wait()
}

func (w *world) move() {
	host, spare := w.run("host"), w.run("spare")
	if w.cell.has(inDatabase) {
		w.must(w.serveKinds(spare))
		return
	}
	w.must(errors.Join(host.node.Withdraw(w.ctx, target), host.node.Withdraw(w.ctx, neighbor)))
	if w.cell.has(find) {
		time.Sleep(10 * time.Millisecond)
		w.must(w.publishReceivers(w.ctx, spare.node, spare.receivers))
	}
}

// partition cuts the host off. The spare publishes its names meanwhile, and loses them again when the two meet.
func (w *world) partition() {
	spare := w.run("spare")
	w.sim.Partition(w.hostName())
	time.Sleep(partitionFor - 2*time.Second)
	if w.cell.has(find) {
		w.must(w.publishReceivers(w.ctx, spare.node, spare.receivers))
	}
	time.Sleep(2 * time.Second)
	w.sim.Heal()
	if !w.eventually(recovery, w.hasMerged) {
		w.violated("the members don't see each other %v after the partition", recovery)
	}
}

func (w *world) hasMerged() bool {
	nodes := w.members()
	if w.cell.has(client) {
		nodes = nodes[:len(nodes)-1]
	}
	for _, name := range nodes {
		alive := 0
		for _, m := range w.sim.Node(name).Member().Members() {
			if m.State == cluster.Alive {
				alive++
			}
		}
		if alive < len(nodes) {
			return false
		}
	}
	return true
}

// isSenderStopped reports whether the event stops the sender's vat gracefully.
func (w *world) isSenderStopped() bool {
	return w.cell.has(senderStops|allStop) || w.cell.has(local, hostStops)
}

// isFaulty reports whether the event can lose calls in flight.
func (w *world) isFaulty() bool {
	return w.cell.has(crash|partition|noGrace) || w.cut.time == amidCalls
}

// mayRefuse reports whether items that are sent during or after the event may fail.
func (w *world) mayRefuse() bool {
	switch {
	case w.isFaulty() || w.cell.has(allStop):
		return true
	case w.isSenderStopped():
		return w.cell.has(goroutine)
	case w.cell.has(hostStops) && w.hasWorker(): // Its names stay with its node.
		return true
	case w.cell.has(hostStops) || w.cell.has(move, inDatabase):
		return !w.cell.has(reconnecting)
	}
	return w.cell.has(introducerStops, fresh)
}

// wasCutOff reports whether a stop has said that it cut work off.
func (w *world) wasCutOff() (was bool) {
	w.locked(func() {
		for _, s := range w.stops {
			was = was || s.err != nil
		}
	})
	return was
}
