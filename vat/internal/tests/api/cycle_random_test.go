package api

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// An actorGraph is a random graph of actors. A message has a number of hops left, and each actor forwards it along all its edges.
type actorGraph struct {
	*hall
	nodes    []string
	vertices []*vertex

	mu       sync.Mutex // guards the counts of all vertices, and what follows
	sent     int
	finished int
}

// A vertex is an actor of an actorGraph.
type vertex struct {
	node, limit int
	work        time.Duration
	edges       []int               // indexes of vertices; they may repeat
	refs        []ticker.Subscriber // by node
	pending     []int               // messages that were accepted and haven't finished, by their sender's node
	most        int                 // of any one of those counts
}

func newActorGraph(h *hall, random *rand.Rand, hasCycles bool) *actorGraph {
	n := &actorGraph{hall: h, nodes: []string{"one", "two", "three"}[:1+random.IntN(3)]}
	for _, name := range n.nodes {
		h.start(name)
	}
	size := 2 + random.IntN(6)
	for i := range size {
		s := &vertex{node: random.IntN(len(n.nodes)), limit: 1 + random.IntN(8), pending: make([]int, len(n.nodes))}
		s.work = time.Duration(random.IntN(3)*random.IntN(3)) * time.Millisecond
		for range 1 + random.IntN(3) {
			if hasCycles {
				s.edges = append(s.edges, random.IntN(size))
			} else if i < size-1 {
				s.edges = append(s.edges, i+1+random.IntN(size-1-i))
			}
		}
		own := h.updaterAt(n.nodes[s.node], fmt.Sprint("vertex", i), actors.Admission{Calls: s.limit}, func(ctx context.Context, m uint32) error {
			return n.forward(ctx, s, m)
		})
		for _, at := range n.nodes {
			s.refs = append(s.refs, h.pass(own, n.nodes[s.node], at))
		}
		n.vertices = append(n.vertices, s)
	}
	latency := time.Duration(random.IntN(3)) * time.Millisecond
	h.eachLink(func(l *transport.Link) { l.Delay(latency, nil) })
	return n
}

// forward is the method of s. A message has its sender's node in the lowest two bits, and its hops above.
func (n *actorGraph) forward(ctx context.Context, s *vertex, m uint32) (err error) {
	time.Sleep(s.work)
	for i := 0; i < len(s.edges) && m>>2 > 0 && err == nil; i++ {
		err = n.send(ctx, s.node, n.vertices[s.edges[i]], m>>2-1)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	s.pending[m&3]--
	n.finished++
	return err
}

func (n *actorGraph) send(ctx context.Context, from int, to *vertex, hops uint32) error {
	err := to.refs[from].Update(vat.OneWay(ctx), hops<<2|uint32(from))
	n.mu.Lock()
	defer n.mu.Unlock()
	n.sent++
	to.pending[from]++
	to.most = max(to.most, to.pending[from])
	return err
}

// TestRandomGraphs floods random graphs of actors with tiny mailboxes. All finish without a dead letter, and long before
// the stall rule could help. Without a cycle, no node ever has more messages for an actor than its mailbox holds.
func TestRandomGraphs(t *testing.T) {
	longtests.Slow(t)
	for seed := range uint64(longtests.Pick(30, 1000)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inHall(t, func(h *hall) {
				random, hasCycles := rand.New(rand.NewPCG(seed, 0)), seed%3 != 0
				n := newActorGraph(h, random, hasCycles)
				var sources sync.WaitGroup
				for range 1 + random.IntN(3) {
					from, to, hops := random.IntN(len(n.nodes)), n.vertices[random.IntN(2)], uint32(2+random.IntN(3))
					sources.Go(func() {
						for range 10 {
							if err := n.send(h.Context(), from, to, hops); err != nil {
								t.Error(err)
							}
						}
					})
				}
				for finished, isDone := -1, false; !isDone; {
					time.Sleep(3 * time.Second)
					n.mu.Lock()
					isDone = n.finished == finished
					if finished = n.finished; isDone && n.finished != n.sent {
						t.Errorf("the graph has jammed after %d of %d messages", n.finished, n.sent)
					}
					n.mu.Unlock()
				}
				sources.Wait()
				h.wantNoDeadLetters()
				for i, s := range n.vertices {
					if !hasCycles && s.most > s.limit {
						t.Errorf("vertex %d had %d messages of one node, with a limit of %d", i, s.most, s.limit)
					}
				}
				h.undelay()
			})
		})
	}
}
