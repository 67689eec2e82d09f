package workloads

import "sync"

// This file has the logic that is the same for all runtimes. The type parameters are the types of their references.

// A tally adds up the values 1, 2, 3 and so on, and checks their order.
type tally struct {
	want, count, sum int64
	arrivals         *sync.WaitGroup // is told of each value; may be nil
}

func (t *tally) add(value int64) {
	t.count, t.sum = t.count+1, t.sum+value
	if assert(value == t.count, "a value is out of order"); t.count == t.want {
		finish(t.sum)
	}
	if t.arrivals != nil {
		t.arrivals.Done()
	}
}

// A table lets hungry philosophers eat when their neighbors don't.
type table[R any] struct {
	isHungry, isEating []bool
	who                []R
}

func newTable[R any](seats int) *table[R] {
	return &table[R]{make([]bool, seats), make([]bool, seats), make([]R, seats)}
}

func (t *table[R]) hungry(seat int, who R, eat func(R)) {
	t.isHungry[seat], t.who[seat] = true, who
	t.serve(seat, eat)
}

func (t *table[R]) done(seat int, eat func(R)) {
	assert(t.isEating[seat], "a philosopher ate without forks")
	t.isEating[seat] = false
	t.serve((seat+1)%len(t.who), eat)
	t.serve((seat+len(t.who)-1)%len(t.who), eat)
}

func (t *table[R]) serve(seat int, eat func(R)) {
	if n := len(t.who); t.isHungry[seat] && !t.isEating[(seat+1)%n] && !t.isEating[(seat+n-1)%n] {
		t.isHungry[seat], t.isEating[seat] = false, true
		eat(t.who[seat])
	}
}

// A queue is a bounded buffer, with the producers and consumers that wait for it.
type queue[P, C any] struct {
	slots     int
	items     []int64
	producers []P
	consumers []C
}

func (q *queue[P, C]) match(produce func(P), consume func(C, int64)) {
	for len(q.items) > 0 && len(q.consumers) > 0 {
		consume(q.consumers[0], q.items[0])
		q.items, q.consumers = q.items[1:], q.consumers[1:]
	}
	for len(q.producers) > 0 && len(q.items) < q.slots {
		produce(q.producers[0])
		q.producers = q.producers[1:]
	}
}
