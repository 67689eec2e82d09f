package engine

import (
	"cmp"
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/syncutil/lock"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/streams"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// This file is for a method that returns while its own stream items are under way.

// awaitItems waits for the items that were sent on the parameter r so far, and returns their error.
func (m *Incoming) awaitItems(r *Ref) (err error) {
	for w := range r.windows(streams.Caller{}) {
		link, woken := (*streams.Link)(nil).Pass(&w.Stream, streams.Caller{}, streams.AnyIndex), make(signal, 1)
		if link == nil {
			continue
		}
		for link.Await(woken) == streams.Pending && m.Err() == nil {
			m.goOnAfterReturn()
			waitFor(m, m.e.backlogOf(w), func() {
				select {
				case <-woken:
				case <-m.Done():
				}
			})
		}
		if link.Await(woken) == streams.Pending {
			link.Leave(woken)
			return m.Err()
		}
		err = cmp.Or(err, fault.OfItem(link.Finish(nil)))
	}
	return err
}

// A signal is a streams.Waiter with a buffer of one.
type signal chan struct{}

func (s signal) Wake() { lock.Signal(s) }

// delayResults replaces each reference in the results on which items are under way: see session.Core.AfterItems.
func (m *Incoming) delayResults() {
	e := m.binding.e
	for i, r := range m.results.Refs {
		if !r.mayHaveStream() {
			continue
		}
		link := passStreams(nil, m.results.Refs[i:i+1], CallerFor(context.Background()))
		if link == nil {
			continue
		}
		own := Table{Refs: []*Ref{r}}
		own.bind(e)
		promise := NewRef(e, nil)
		promise.state.Or(isOfMessage)
		e.Loop.Do(turns.Func(func() { promise.Lead(e.Core.AfterItems(passAll(e, own.Refs)[0], link, e.post)) }))
		m.results.Refs[i] = promise
	}
}

// delayClients is delayResults for capnpc-go's code, in a turn. It takes ownership of caps, which are those of msg.
func (e *Engine) delayClients(msg *capnp.Message, caps []graph.Destination) []graph.Destination {
	for i := range caps {
		if link := e.Clients.Passing(msg, i); link != nil {
			caps[i] = e.Core.AfterItems(caps[i], link, e.post)
		}
	}
	return caps
}
