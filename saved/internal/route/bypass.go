package route

import (
	"context"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// A stopping node keeps a slot until its accepted work is done, and that work may call back one of the slot's objects.
// Such calls have a drain token. They get a session of their own, while all others wait for the next node.
//
// A slot that is closing waits for its objects' Shutdown methods, which may call it, too. It serves only their calls, because
// others would activate its objects again and again.

// beginBypass implements follow.Loop.Bypass.
func (s *slot) beginBypass(ctx context.Context) (stay func(context.Context)) {
	if !s.hasTokens.Swap(false) {
		return nil
	}
	for _, isClosing := range []bool{false, true} {
		ctx, isNeeded := s.withToken(ctx, isClosing)
		if !isNeeded {
			break
		}
		if isClosing {
			ctx = vat.WithMetadata(ctx, storeapi.ClosingHeader, "true")
		}
		session, err := s.enter(ctx, s.number, firstPatience, func(string) {})
		if err != nil {
			continue
		}
		return func(ctx context.Context) {
			s.setBypass(session, isClosing)
			_ = session.Leaving(ctx) // An error means that the node is lost, or that there is an ordinary session now.
			s.endSession(session, s.setBypass(storeapi.Slot{}, false))
		}
	}
	return nil
}

// withToken returns ctx with the drain token of a waiting call. It reports false if there is none.
func (s *slot) withToken(ctx context.Context, onlyCallbacks bool) (context.Context, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.references {
		if ctx, isWaiting := x.relay.Drain().WithToken(ctx, onlyCallbacks); isWaiting {
			s.hasTokens.Store(true)
			return ctx, true
		}
	}
	return ctx, false
}

// setBypass sends the calls with a drain token to a session, which may be null. It returns the objects that they went to before.
func (s *slot) setBypass(session storeapi.Slot, isClosing bool) (objects []ref.Ref) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bypass, s.isClosing = session, isClosing
	for _, x := range s.references {
		switch {
		case x.isLazy:
		case session.IsValid():
			s.connectBypass(x)
		default:
			objects = append(objects, x.relay.Drain().Bypass(ref.Ref{}, false))
		}
	}
	return objects
}

// connectBypass is like connect, for s.bypass. The caller holds mu.
func (s *slot) connectBypass(x *reference) {
	var object ref.Ref
	if g := x.grant; g != nil {
		object = s.bypass.OpenGrant(s.ctx, g.token, g.holder)
	} else {
		object = s.bypass.Open(s.ctx, x.key)
	}
	defer object.Release()
	x.relay.Drain().Bypass(object, s.isClosing).Release()
}
