package programs

import (
	"fmt"
	"time"
)

// A plan is a small application, and what happens to its cluster. The process that plays it gets it as JSON.
type plan struct {
	Seed             uint64
	Jobs             []job
	Nodes, MaxActive int
	Event            string
	At, Gap          time.Duration // when the event begins, and the pause in a rolling restart
	Middleware       string
	Habit            string // how a method treats its context and its calls: see habits_test.go
	Reports          string // who reports to a ledger
	Topic, Publisher string
	Visitor          string        // how a further subscriber leaves: "cancels" or "disconnects"; "" without one
	Pace             time.Duration // the time that a subscriber takes for a value
	Luck             time.Duration // how long the event may hold up an item that happens to be in the wrong shard
	Patience         time.Duration // when to give up on the jobs
	CallBytes        int           // the nodes' limit, if not the default
}

// A job has lanes of steps. Each step is an item: a message, a reminder or a call.
type job struct {
	Name, Shape, Trouble string
	Lanes, Steps, Bytes  int
	OneIn                int           // With the trouble "hiccups", one in so many items fails once.
	Takes                time.Duration // the method's duration
	Spread               time.Duration // The lanes begin evenly over this time.
	Lasts                time.Duration // the duration of an outage or a hang
	Timeout              time.Duration // of calls
	CallsGo              bool          // The method calls vat.Go.
	IsFromFile           bool          // The senders are in the front end's own store.

	// Only TestBystander sets these, so that jobs share shards, objects and connections.
	Senders []string // the senders' keys, by lane
	Hub     string   // the key of the only receiver
	ToKind  string   // the receivers' kind, if it isn't "shared"
}

// A result has the measures of one run, by names such as "main.wait" or "cluster.close". Times are in seconds.
type result struct {
	Measures map[string]float64
	Notes    []string
}

func (j job) items() int       { return j.Lanes * j.Steps }
func (j job) isCalls() bool    { return j.Shape == "burst" || j.Shape == "requests" }
func (j job) isMessages() bool { return !j.isCalls() && j.Shape != "reminders" }

// isStepByStep reports whether each item is sent by the one before it.
func (j job) isStepByStep() bool {
	return j.Shape == "chain" || j.Shape == "self-loop" || j.Shape == "rounds"
}

// hasHub reports whether all lanes pass through the same receivers.
func (j job) hasHub() bool {
	return j.Shape == "fan-in" || j.Shape == "chain" || j.Shape == "rounds" || j.Shape == "burst"
}

func (j job) sender(lane int) string {
	switch j.Shape {
	case "fan-out":
		return "hub"
	case "self-loop", "rounds", "reminders":
		return fmt.Sprint("worker", lane)
	}
	return fmt.Sprint("sender", lane)
}

func (j job) receiver(lane, step int) string {
	switch {
	case j.Shape == "chain":
		return fmt.Sprint("stage", step)
	case j.Shape == "scatter":
		return fmt.Sprint("worker", lane, ".", step)
	case j.Shape == "fan-in", j.Shape == "rounds" && step%2 == 0:
		return "hub"
	}
	return fmt.Sprint("worker", lane)
}
