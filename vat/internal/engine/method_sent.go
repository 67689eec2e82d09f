package engine

import (
	"slices"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A call returns after the stream items and one-way messages that its method has sent to its parameters, and carries their error.
// Otherwise its caller would think that it has got them all.

// sentMessages counts the messages to one parameter of a running method.
type sentMessages struct {
	callctx.StreamObserver // nil, because no context has the tally

	tally Tally
	err   atomic.Pointer[error] // of the first one to fail
}

func (s *sentMessages) Failed(err error)   { s.err.CompareAndSwap(nil, &err) }
func (s *sentMessages) HasLeft(error) bool { return false }
func (s *sentMessages) Batched(*Ref)       {}

// isParam is the bit of Ref.state that marks the parameters of a running method.
const isParam uint32 = 1 << 31

// countSent is called before the method begins. It reports whether awaitSent has to follow.
func (m *Incoming) countSent() bool {
	if len(m.params.Refs) == 0 || isStreaming(m.call) {
		return false
	}
	for _, r := range m.params.Refs {
		r.state.Or(isParam)
	}
	return true
}

// countMessage adds c to the tally of its receiver, if that is a running method's parameter. A subscription has its own.
func (c *Call) countMessage() {
	if c.to.state.Load()&isParam == 0 || c.tally() != nil {
		return
	}
	o := c.to.needOutbox(c.e)
	if o.sent.Load() == nil {
		s := new(sentMessages)
		s.tally.Init(s)
		o.sent.CompareAndSwap(nil, s)
	}
	c.receipt.tally = &o.sent.Load().tally
	c.receipt.tally.sent()
}

// tally returns the Tally in the context of c, or nil.
func (c *Call) tally() *Tally {
	t, _ := c.options.Streams.(*Tally)
	return t
}

// hasSent reports whether awaitSent has anything to wait for so far.
func (m *Incoming) hasSent() bool {
	return slices.ContainsFunc(m.params.Refs, func(r *Ref) bool {
		if r == nil || r.state.Load()&isParam == 0 {
			return false
		}
		o := r.outbox.Load()
		return o != nil && o.sent.Load() != nil || r.mayHaveStream()
	})
}

// goOnAfterReturn lets the object's next method begin while m waits for what it has sent. It doesn't if m has a pending tail call,
// because the next method's calls would overtake that.
func (m *Incoming) goOnAfterReturn() {
	if m.ending != tailCalled {
		m.GoOn()
	}
}

// awaitSent returns the outcome of a call whose method has returned err.
func (m *Incoming) awaitSent(err error) error {
	for _, r := range m.params.Refs {
		r.state.And(^isParam)
		if o := r.outbox.Load(); err == nil && o != nil && o.sent.Load() != nil {
			err = m.awaitMessages(r, o.sent.Load())
		}
		if err == nil && r.mayHaveStream() {
			err = m.awaitItems(r)
		}
	}
	return err
}

// awaitMessages waits until the messages to r have run. If their receiver is busy with something else, it waits only until they have
// arrived: an actor that has passed itself can't take them before its call returns. It may get busy later, so the question is repeated.
func (m *Incoming) awaitMessages(r *Ref, s *sentMessages) (err error) {
	if s.tally.Pending() > 0 {
		m.goOnAfterReturn()
		s.tally.Seal()
		s.tally.WaitFor(m, func() {
			var again <-chan time.Time
			for isFree, pause := m.askIfFree(r), time.Millisecond; s.err.Load() == nil; {
				select {
				case <-s.tally.Done():
					return
				case <-m.Done():
					err = m.Err()
					return
				case is := <-isFree:
					if !is {
						return
					}
					again, pause = time.After(pause), min(2*pause, time.Second)
				case <-again:
					isFree = m.askIfFree(r)
				}
			}
		})
	}
	if failure := s.err.Load(); failure != nil {
		return *failure
	}
	return err
}

// askIfFree asks the host of r for takesMessages. The question follows the messages. Vats that can't tell count as busy.
func (m *Incoming) askIfFree(r *Ref) <-chan bool {
	answer := make(chan bool, 1)
	m.e.Loop.Run(func() {
		if !r.enterLoop() || r.destination() == releasedTarget { // Only the deadlock detection can end a wait for the caller.
			answer <- true
			return
		}
		m.e.PutAs(nil, r.destination(), flow.AskLimit, nil, func(results capnp.Struct, err error) turns.Task {
			answer <- err == nil && vatnet.Serving_limit_Results(results).IsFree()
			return nil
		})
	})
	return answer
}

// takesMessages reports whether the object is idle, or runs a message or a stream item that waits for no call. A constructor, a
// Shutdown method, a timer and a web page's handler may be waiting for the call that has sent the messages, so they count as busy.
func (o *object) takesMessages() bool {
	if o.isPage || o.Holdup() != "" {
		return false
	}
	work := o.box.Current()
	m := callOf(work)
	if m == nil {
		return work == nil || seriesOf(work) != nil
	}
	if m.wentOn.Load() {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return isStreaming(m.call) && m.waits == nil
}
