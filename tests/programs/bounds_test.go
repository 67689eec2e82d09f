package programs

import (
	"cmp"
	"time"
)

// See docs/stopping.md and docs/performance.md.
const (
	grace    = 10 * time.Second
	failover = 3 * time.Second
)

// queues returns how many items have to run one after another in the whole job, and how many until one of them is done.
func (j job) queues() (all, one int) {
	switch {
	case j.Shape == "chain": // Two stages are one sender and one receiver, so vat.Go doesn't help.
		return j.Lanes + j.Steps, j.Lanes
	case j.Shape == "self-loop", j.Shape == "rounds" && j.CallsGo:
		return j.Steps, 1
	case j.Shape == "rounds": // Only the hub's method takes time.
		return j.items() / 2, j.Lanes
	case j.Shape == "burst", j.Shape == "fan-in" && !j.CallsGo:
		return j.items(), j.items()
	}
	return j.Steps, j.Steps
}

// alone returns the time that n items in a row need, if the job has a quiet cluster to itself.
func (j job) alone(n int) time.Duration {
	d := time.Duration(n) * (j.Takes + 5*time.Millisecond)
	switch {
	case j.Trouble == "hang":
		d += j.Lasts
	case j.isCalls():
	case j.Trouble == "outage": // Backoff doubles, so the last pause is at most as long as the outage.
		d += 2*j.Lasts + time.Second
	case j.Trouble == "hiccups": // A failure holds up its sender's later items for a second, and the retry queues again.
		inOrder := min(n, j.Steps)
		if j.Shape == "chain" {
			inOrder = n
		}
		d += d + time.Duration(1+inOrder/j.OneIn)*time.Second
	}
	return d
}

// ideal returns the measures that a simple design would reach, judging by the plan and the manual alone. It also
// returns the plan's Luck and Patience.
func (p plan) ideal() (bounds map[string]float64, luck, patience time.Duration) {
	var longest, slowest, work time.Duration // the longest method, the longest job, and the sum of all methods
	var objects, senders int
	for _, j := range p.Jobs {
		all, _ := j.queues()
		slowest = max(slowest, j.alone(all))
		if j.Shape == "burst" { // Its actor is on the front end, which keeps running.
			continue
		}
		work += time.Duration(j.items()) * j.Takes
		objects += j.Lanes
		if j.isMessages() {
			senders += j.Lanes
		}
		longest = max(longest, j.Takes)
		if j.Trouble == "hang" {
			longest = max(longest, j.Lasts+j.Takes)
		}
	}
	longest = max(longest, 10*p.Pace) // a subscriber's backlog

	bounds = map[string]float64{}
	stop := min(longest+time.Second, grace)
	pause := map[string]time.Duration{"join": 3 * time.Second, "stop": stop, "deployment": time.Duration(p.Nodes) * stop, "crash": failover}[p.Event]
	if p.Event == "join" {
		bounds["cluster.share"] = 100 / float64(p.Nodes+1)
	} else if (p.Event == "stop" || p.Event == "deployment") && longest < grace*8/10 {
		bounds["cluster.close"], bounds["cluster.close-errors"] = longest.Seconds(), 0
		bounds["reports.failed-calls"], bounds["topic.missed"] = 0, 0
	}
	for _, j := range p.Jobs {
		all, one := j.queues()
		room, rivals := cmp.Or(p.MaxActive/2, 1500), objects // See docs/reminders.md and docs/messages.md.
		if j.isMessages() {
			room, rivals = cmp.Or(p.MaxActive/8, 500), senders
		}
		extra, isCrowded := pause, j.Shape != "burst" && (rivals > room || p.MaxActive > 0 && objects > p.MaxActive/2)
		if p.Event != "none" { // A run may be cut off.
			extra += j.Takes
		}
		if isCrowded { // The jobs take turns.
			extra += slowest + work/time.Duration(room)
		}
		done := j.Spread + j.alone(all) + extra
		patience = min(max(patience, 3*done+10*time.Second), 5*time.Minute)
		bounds[j.Name+".done"], bounds[j.Name+".wait"] = done.Seconds(), (j.alone(one) + extra).Seconds()
		bounds[j.Name+".overtaken"] = 1
		fitsTimeout := p.Event != "crash" && !isCrowded && extra < 20*time.Second
		if j.Shape == "burst" {
			fitsTimeout = j.Timeout > j.Spread
		}
		if fitsTimeout && j.Trouble != "hang" {
			bounds[j.Name+".failed-calls"] = 0
		}
	}
	return bounds, min(pause, max(stop, failover)), patience
}
