package engine

import (
	"context"
	"math/rand/v2"
	"reflect"
	"sync"

	"github.com/vatwork/vatwork/internal/base/goroutine"
	"github.com/vatwork/vatwork/vat/internal/flow"
	"github.com/vatwork/vatwork/vat/internal/streams"
)

// This file says who has sent a stream item, so that those who share a reference each get their own errors.

// CurrentSender returns the calling goroutine. Methods run on any goroutine, so it returns the object of one that has its turn.
func CurrentSender() streams.Sender {
	g := goroutine.Current()
	if m := runningOn.Own(g); m != nil && !m.wentOn.Load() {
		return m.at().asSender()
	}
	slot, serial := g.Identity()
	return streams.Sender{Slot: slot, Serial: serial}
}

func (o *object) asSender() streams.Sender {
	return streams.Sender{Slot: reflect.ValueOf(o).Pointer(), Serial: o.id()} // A pointer would keep o alive.
}

// id returns a random number for o, which isn't 0.
func (o *object) id() uint64 {
	if o.mailboxID.Load() == 0 {
		o.mailboxID.CompareAndSwap(0, rand.Uint64()|1)
	}
	return o.mailboxID.Load()
}

// behalfKey is the context key of a *streams.Sender: see OnBehalfOf.
type behalfKey struct{}

// OnBehalfOf returns a context whose calls follow the stream items of s, if their own goroutine has sent none.
func OnBehalfOf(ctx context.Context, s streams.Sender) context.Context {
	return context.WithValue(ctx, behalfKey{}, &s)
}

// CallerFor returns who makes a call with ctx, which may be nil.
func CallerFor(ctx context.Context) streams.Caller {
	by := streams.Caller{Sender: CurrentSender()}
	if m := runningOn.Own(goroutine.Current()); m != nil { // It may have called Go since its items.
		by.For = m.at().asSender()
	}
	if ctx != nil {
		if s, ok := ctx.Value(behalfKey{}).(*streams.Sender); ok {
			by.For = *s
		}
	}
	return by
}

// unfinished returns the window of a caller's stream on any reference from s, or nil. A program may call a kind's At for each item,
// and again for the final call. s may be nil.
func (s *Source) unfinished(by streams.Caller) *flow.Window {
	if s == nil || s.windows.Load() == nil {
		return nil
	}
	all := s.windows.Load()
	for _, sender := range [...]streams.Sender{by.Sender, by.For} {
		found, has := all.Load(sender.Slot)
		if !has {
			continue
		}
		if w := found.(*flow.Window); w.Stream.IsUnfinished(sender) {
			return w
		}
		if sender == by.Sender { // Only the sender itself may change its entry.
			all.Delete(sender.Slot)
		}
	}
	return nil
}

// noteWindow records the window of a sender's latest item.
func (s *Source) noteWindow(sender streams.Sender, w *flow.Window) {
	if s.windows.Load() == nil {
		s.windows.CompareAndSwap(nil, new(sync.Map))
	}
	if known, _ := s.windows.Load().Load(sender.Slot); known != w {
		s.windows.Load().Store(sender.Slot, w)
	}
}
