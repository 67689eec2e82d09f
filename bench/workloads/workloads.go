package workloads

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"

	"github.com/vatwork/vatwork/bench/systems"
)

// A system starts the actors of a workload. They report their results with finish.
type system interface {
	skynet(leaves int64)
	fibonacci(n int64)
	big(peers, pings int)
	philosophers(seats, meals int)
	bank(accounts int) (transfer func(from, to int, amount int64), balance func(int) int64)
	boundedBuffer(slots, pairs, items int)
	forkJoin(workers, messages int)
	topic() (address string, publish func(int64))
	subscribe(address string, subscribers, values int) // to the topic of this process if address is ""
	subscribeOneWay(address string, subscribers int, each tally) (publish func(int64))
	subscribeEach(address string, subscribers int, each tally) (publish func(int64)) // one-way, without a mirror
	pingPong(address string, m match) (start func())
	enlist(address string, receivers int, each tally) (sendAll func(int64))
	coordinator(address string, jobs int64) (start func()) // with workers in this process if address is ""
	passReference(n int)
	returnReference(n int)
}

// newSystem has a constructor for each runtime. name identifies the process to its peer, and is "" if it has none.
var newSystem = map[string]func(name string) system{systems.Vatwork.Name: newVatwork, systems.Protoactor: newProto}

// A Workload is a program with a known result.
type Workload struct {
	Name     string // ends with the unit of work
	Units    int    // units of work in a run
	IsRemote bool   // whether it needs a second process
	prepare  func(s system, host string) Part
}

// A Part is the share of a workload that one process runs.
type Part struct {
	Addr string // for the second process
	run  func()
}

// Prepare sets up w on the named runtime. host is "" in the first process, and that process's Addr in the second.
func (w Workload) Prepare(runtime, host string) (p Part, err error) {
	name := ""
	if w.IsRemote {
		name = map[bool]string{true: "first", false: "second"}[host == ""]
	}
	prepared := make(chan Part, 1)
	if err := try(func() { prepared <- w.prepare(newSystem[runtime](name), host) }); err != nil {
		return p, err
	}
	return <-prepared, nil
}

// Run runs the part to its end, and checks the result.
func (p Part) Run() error { return try(p.run) }

// All returns the workloads. Their standard sizes are those for a size of 100,000.
func All(size int) []Workload {
	scaled := func(standard int) int { return max(standard*size/100_000, 1) }
	pings, meals, items, messages := scaled(1000), scaled(5000), scaled(1000), scaled(10_000)
	return []Workload{
		simple("big, a ping and its pong", 120*pings, 120, 120*pings, func(s system) { s.big(120, pings) }),
		simple("philosophers, a meal", 20*meals, 20, 20*meals, func(s system) { s.philosophers(20, meals) }),
		banking(1000, scaled(50_000)),
		simple("bounded buffer, an item", 40*items, 40, 40*sumTo(items), func(s system) { s.boundedBuffer(50, 40, items) }),
		skynetOf(size),
		fibonacciOf(scaled(17_711)),
		simple("fork-join, a message", 60*messages, 60, 60*sumTo(messages), func(s system) { s.forkJoin(60, messages) }),
		topicOf(scaled(10_000), 20, false),
		topicOf(scaled(10_000), 20, true),
		broadcastOf(scaled(10_000), 20, inBurst, false), broadcastOf(scaled(10_000), 20, oneByOne, false),
		broadcastOf(scaled(10_000), 20, inBurst, true), broadcastOf(scaled(10_000), 20, oneByOne, true),
		fanOutOf(scaled(10_000), 20, inBurst), fanOutOf(scaled(10_000), 20, oneByOne),
		unmirroredOf(scaled(10_000), 20),
		pingPongOf(match{scaled(500), 200, false}), pingPongOf(match{scaled(500), 200, true}),
		simple("a call that passes a reference", size, 1, size, func(s system) { s.passReference(size) }),
		simple("a call that returns a reference", size, 1, size, func(s system) { s.returnReference(size) }),
		jobsOf(size, false), jobsOf(10*size, false),
		jobsOf(size, true), jobsOf(10*size, true),
	}
}

func sumTo(n int) int { return n * (n + 1) / 2 }

// simple returns a workload without preparation, whose actors report that many results with that sum.
func simple(name string, units, reports, sum int, start func(system)) Workload {
	return Workload{Name: name, Units: units, prepare: func(s system, _ string) Part {
		results := expect(reports, sum)
		return Part{run: func() { start(s); results() }}
	}}
}

// skynetOf rounds the number of leaves down to a power of ten.
func skynetOf(size int) Workload {
	leaves := 1
	for leaves*10 <= size {
		leaves *= 10
	}
	name := fmt.Sprintf("skynet with %s leaves, an actor", withCommas(leaves))
	return simple(name, leaves*10/9, 1, sumTo(leaves-1), func(s system) { s.skynet(int64(leaves)) })
}

// fibonacciOf computes the first Fibonacci number that reaches atLeast, with one actor for each recursive call.
func fibonacciOf(atLeast int) Workload {
	n, previous, value := 2, 1, 1
	for value < atLeast {
		n, previous, value = n+1, value, previous+value
	}
	return simple(fmt.Sprintf("fibonacci of %d, an actor", n), 2*value-1, 1, value, func(s system) { s.fibonacci(int64(n)) })
}

// banking transfers only to higher accounts, because an account waits for the deposit, and a cycle would deadlock.
func banking(accounts, transfers int) Workload {
	return Workload{Name: "banking, a transfer", Units: transfers, prepare: func(s system, _ string) Part {
		transfer, balance := s.bank(accounts)
		random, want, results := rand.New(rand.NewPCG(1, 2)), make([]int64, accounts), expect(transfers, transfers)
		return Part{run: func() {
			for range transfers {
				from := random.IntN(accounts * 8 / 10)
				to, amount := from+1+random.IntN(accounts-from-1), random.Int64N(1000)
				want[from], want[to] = want[from]-amount, want[to]+amount
				transfer(from, to, amount)
			}
			results()
			for i := range want {
				assert(balance(i) == want[i], "a balance is wrong")
			}
		}}
	}}
}

// topicOf publishes in the first process. The subscribers are there too, or in the second.
func topicOf(subscribers, values int, isRemote bool) Workload {
	name := fmt.Sprintf("topic with %s subscribers, a delivery", withCommas(subscribers))
	return Workload{Name: name, Units: subscribers * values, IsRemote: isRemote, prepare: func(s system, host string) Part {
		results := func() {}
		if !isRemote || host != "" {
			results = expect(subscribers, subscribers*sumTo(values))
			s.subscribe(host, subscribers, values)
		}
		if host != "" {
			return Part{run: results}
		}
		addr, publish := s.topic()
		return Part{addr, func() {
			for i := range int64(values) {
				publish(i + 1)
			}
			results()
		}}
	}}
}

// A pace says when the values of a topic are published.
type pace string

const (
	inBurst  pace = "a burst"
	oneByOne pace = "single values" // Each value waits until all subscribers have the previous one.
)

// broadcastOf is like topicOf, with one-way messages. The subscribers' process asks for each value, because only it knows
// when the previous one has arrived.
func broadcastOf(subscribers, values int, p pace, isRemote bool) Workload {
	name := fmt.Sprintf("one-way topic with %s subscribers and %s, a delivery", withCommas(subscribers), p)
	return deliveries(name, subscribers, values, p, isRemote, system.subscribeOneWay)
}

// unmirroredOf is like a remote broadcastOf, but each subscriber has its own subscription in the first process.
func unmirroredOf(subscribers, values int) Workload {
	name := fmt.Sprintf("one-way topic with %s subscribers and no mirror, a delivery", withCommas(subscribers))
	return deliveries(name, subscribers, values, oneByOne, true, system.subscribeEach)
}

// fanOutOf sends each value to each actor of the second process, in a loop of one-way messages.
func fanOutOf(actors, values int, p pace) Workload {
	name := fmt.Sprintf("messages to %s remote actors and %s, a message", withCommas(actors), p)
	return deliveries(name, actors, values, p, true, system.enlist)
}

// deliveries returns a workload in which all subscribers get all values. subscribe starts them.
func deliveries(name string, subscribers, values int, p pace, isRemote bool, subscribe func(system, string, int, tally) func(int64)) Workload {
	return Workload{Name: name, Units: subscribers * values, IsRemote: isRemote, prepare: func(s system, host string) Part {
		if isRemote && host == "" {
			addr, _ := s.topic()
			return Part{addr, func() {}}
		}
		each, results := tally{want: int64(values)}, expect(subscribers, subscribers*sumTo(values))
		if p == oneByOne {
			each.arrivals = new(sync.WaitGroup)
		}
		publish := subscribe(s, host, subscribers, each)
		return Part{run: func() {
			for i := range int64(values) {
				if p == oneByOne {
					each.arrivals.Wait()
					each.arrivals.Add(subscribers)
				}
				publish(i + 1)
			}
			results()
		}}
	}}
}

func withCommas(n int) string {
	if n < 1000 {
		return strconv.Itoa(n)
	}
	return fmt.Sprintf("%s,%03d", withCommas(n/1000), n%1000)
}
