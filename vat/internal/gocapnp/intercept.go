package gocapnp

import (
	"context"
	"errors"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/calls"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// A Sender sends a call, and returns its answer.
type Sender = func(context.Context) (*capnp.Answer, capnp.ReleaseFunc)

// An AroundSend surrounds the sending of a call by local code. next sends the call. The answer to a tail call has no results.
type AroundSend func(ctx context.Context, m capnp.Method, kind engine.CallKind, next Sender) (*capnp.Answer, capnp.ReleaseFunc)

// within returns an AroundSend that calls f before around. Either may be nil.
func (around AroundSend) within(f engine.OnCall) AroundSend {
	if f == nil {
		return around
	}
	if around == nil {
		around = func(ctx context.Context, _ capnp.Method, _ engine.CallKind, next Sender) (*capnp.Answer, capnp.ReleaseFunc) {
			return next(ctx)
		}
	}
	return func(ctx context.Context, m capnp.Method, kind engine.CallKind, next Sender) (*capnp.Answer, capnp.ReleaseFunc) {
		ctx, ended := f(ctx, m, kind)
		answer, release := around(ctx, m, kind, next)
		switch {
		case ended == nil:
		case answer == nil:
			ended(errNoAnswer)
		default:
			OnDone(answer, ended)
		}
		return answer, release
	}
}

// send makes a call of local code.
func (v *Adapter) send(ctx context.Context, s capnp.Send, to target) (*capnp.Answer, capnp.ReleaseFunc) {
	if v.aroundSend == nil {
		return v.sendNow(ctx, s, to)
	}
	tail := ctx
	return v.aroundSend.send(ctx, s, to, func(ctx context.Context) (*capnp.Answer, capnp.ReleaseFunc) {
		return v.sendNow(calls.KeepTail(ctx, tail), s, to)
	})
}

// send calls around with next, which sends s.
func (around AroundSend) send(ctx context.Context, s capnp.Send, to target, next Sender) (*capnp.Answer, capnp.ReleaseFunc) {
	if ctx == nil {
		return next(ctx) // which refuses the call
	}
	// streamOf looks at the stack, so it must be called before the interceptors.
	kind := engine.CallKind{IsTail: calls.IsTail(ctx)}
	if stream, isStreaming := to.streamOf(ctx, methodOf(s.Method)); isStreaming {
		kind.Stream = stream
	}
	answer, release := around(ctx, s.Method, kind, next)
	if answer == nil {
		answer = capnp.ErrorAnswer(s.Method, errNoAnswer)
	}
	if release == nil {
		release = func() {}
	}
	return answer, release
}

var errNoAnswer = errors.New("an interceptor has returned no answer")

// An intercepted is the hook of a client with an interceptor. If the client is passed on, the receiver gets its
// destination without the interceptor.
type intercepted struct {
	client
	around AroundSend
}

// Intercept returns a client for the destination of c, with around as the interceptor of its calls. It
// takes ownership of c, and waits for a turn. The caller must release the new client.
func (v *Adapter) Intercept(c capnp.Client, around AroundSend) capnp.Client {
	x := &intercepted{client{v: v, to: calls.NewRef(v.Engine, v.Find(c))}, around}
	c.Release()
	return capnp.NewClient(x)
}

func (x *intercepted) Send(ctx context.Context, s capnp.Send) (*capnp.Answer, capnp.ReleaseFunc) {
	return x.around.send(ctx, s, target{client: &x.client}, func(ctx context.Context) (*capnp.Answer, capnp.ReleaseFunc) {
		return x.client.Send(ctx, s)
	})
}

// OnDone calls f once with the error of a, or nil, when a is resolved.
func OnDone(a *capnp.Answer, f func(error)) {
	end := func() {
		_, err := a.Future().Ptr()
		f(err)
	}
	select {
	case <-a.Done():
		end()
	default:
		go end()
	}
}
