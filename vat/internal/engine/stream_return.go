package engine

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// This file is for a method that returns while its own stream items are under way.

// awaitArrivals waits until the items that m has sent on its parameters are in their object's vat. The results could overtake them on
// another route, and the caller would think that it has got them all. It doesn't wait for them to run, because the caller may take
// them only after the call.
func (m *Incoming) awaitArrivals() error {
	if isStreaming(m.call) || m.ending == tailCalled {
		return nil
	}
	for _, r := range m.params.Refs {
		if s := r.stream(); s != nil && s.HasOpenItems() && r.e.Load() == m.e {
			if err := m.awaitArrival(r, r.window.Load()); err != nil {
				return err
			}
		}
	}
	return nil
}

func (m *Incoming) awaitArrival(r *Ref, w *flow.Window) error {
	arrived, isDetour, isReleased := make(chan error, 1), false, false
	m.e.Loop.Run(func() {
		to := r.destination()
		host := session.HostOf(session.Behind(to, nil))
		if isReleased = to == releasedTarget; isReleased {
			host = r.host.Load()
		}
		if isDetour = host != nil && !m.call.Results.ReturnsTo(host); isDetour && !isReleased {
			m.e.PutAs(nil, to, rpc.NoOp, nil, func(_ capnp.Struct, err error) turns.Task {
				if e, ok := err.(*rpc.Exception); ok && e.Type == rpc.NotImplemented {
					err = nil
				}
				arrived <- err
				return nil
			})
		}
	})
	if !isDetour {
		return nil
	}
	m.GoOn()
	if isReleased { // No marker can follow the items any more.
		return r.drain(m, w)
	}
	select {
	case err := <-arrived:
		return err
	case <-m.Done():
		return m.Err()
	}
}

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
