package route

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/vat"
)

// A stopping node keeps a slot until its accepted work is done, and that work may call back one of the slot's objects.
// Such calls have a drain token. They get a session of their own, while all others wait for the next node.

// beginBypass implements follow.Loop.Bypass.
func (s *slot) beginBypass(ctx context.Context) (stay func(context.Context)) {
	ctx, isNeeded := s.withToken(ctx)
	if !isNeeded {
		return nil
	}
	session, err := s.enter(ctx, s.number, firstPatience, func(string) {})
	if err != nil {
		return nil
	}
	return func(ctx context.Context) {
		s.setBypass(session)
		_ = session.Leaving(ctx) // An error means that the node is lost, or that there is an ordinary session now.
		s.endSession(session, s.setBypass(storeapi.Slot{}))
	}
}

// withToken returns ctx with the drain token of a waiting call. It reports false if there is none.
func (s *slot) withToken(ctx context.Context) (context.Context, bool) {
	if !s.hasTokens.Swap(false) {
		return ctx, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.references {
		if ctx, isWaiting := x.drain.WithToken(ctx); isWaiting {
			s.hasTokens.Store(true)
			return ctx, true
		}
	}
	return ctx, false
}

// setBypass sends the calls with a drain token to a session, which may be null. It returns the objects that they went to before.
func (s *slot) setBypass(session storeapi.Slot) (objects []capnp.Client) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bypass = session
	for key, x := range s.references {
		if session.IsValid() {
			s.connectBypass(key, x)
		} else {
			objects = append(objects, x.drain.Bypass(capnp.Client{}))
		}
	}
	return objects
}

// connectBypass is like connect, for s.bypass. The caller holds mu.
func (s *slot) connectBypass(key string, x *reference) {
	object := s.bypass.Open(s.ctx, key)
	defer object.Release()
	x.drain.Bypass(vat.ToClient(s.vat, object)).Release()
}
