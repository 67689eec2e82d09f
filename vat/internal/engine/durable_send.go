package engine

import (
	"cmp"
	"context"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/callctx"
)

// A recordedCall is a Call that a durable object may store in its outbox instead of sending it.
type recordedCall struct{ *Call }

// recorderOf returns the recorder that takes the calls of ctx, or nil. ctx may be nil.
func recorderOf(ctx context.Context) (r capability.Recorder) {
	if ctx != nil {
		r, _ = ctx.Value(capability.GateKey{}).(capability.Recorder)
	}
	return r
}

func (c recordedCall) isRecorded() bool { return recorderOf(c.ctx) != nil }

// withoutRecorder returns the context that hooks and interceptors get for a recorded call. Its calls are ordinary ones.
func withoutRecorder(ctx context.Context) context.Context {
	ctx = context.WithValue(ctx, capability.GateKey{}, nil)
	return callctx.WithOptions(ctx, func(o *callctx.Options) { o.IsOneWay, o.IsTry, o.Sent = false, false, nil })
}

// recordOrRefuse ends a call that could not be sent because of err. A Recorder's gate stops all calls, so looking for one
// only here costs other calls nothing.
func (c recordedCall) recordOrRefuse(err error) error {
	recorder := recorderOf(c.ctx)
	if recorder == nil {
		return c.refuse(err)
	}
	call := capability.RecordedCall{
		Label: c.to.Label(), Method: *c.method, Metadata: c.options.Metadata, Own: c.options.Metadata, Err: c.params.Err,
		HasResults: c.mode != posted && c.raw == nil,
	}
	call.Key, _ = c.ctx.Value(capability.OutgoingKey{}).(string)
	var e *Engine
	if c.to != nil {
		e, call.Err = c.to.e.Load(), cmp.Or(call.Err, c.to.err)
	}
	content := c.paramContent()
	if call.Err == nil && c.params.Has(HasDropped) {
		call.Err = content.Dropped()
	}
	if call.Err == nil && c.params.MayBeDeep {
		call.Err = content.CheckDepth(e.DepthLimit())
	}
	if call.Err == nil {
		call.HasReferences = len(c.params.Refs) > 0 || content.Message().CapTable().Len() > 0
		call.Params, call.Err = content.Flat()
	}
	if err := c.record(e, recorder, call); err != nil {
		return c.refuse(err)
	}
	content.Release()
	isPosted := c.mode == posted
	c.local.Content, c.mode, c.phase = nil, refused, over
	c.options.TellSent()
	if c.callback != nil {
		c.callback()
	} else if isPosted && c.raw == nil { // As with a message that was copied, the sender no longer uses c.
		spare := spareMessagesFor(c.root.Size())
		*c.Call = Call{}
		spare.Put(c.Call)
	}
	return nil
}

// record passes a call through the hooks and interceptors to the recorder. e may be nil. They get a context without the recorder, so they
// can make calls of their own. Whichever context they pass on, the call is recorded, and their refusal fails the write.
func (c recordedCall) record(e *Engine, recorder capability.Recorder, call capability.RecordedCall) error {
	isRefused := e == nil || call.Err != nil || call.HasResults || call.HasReferences
	if isRefused || !c.isOfProgram() || c.to.around == nil && e.AroundSend == nil && e.OnCall == nil {
		return recorder.Record(call)
	}
	return c.recordIntercepted(e, recorder, call)
}

func (c recordedCall) recordIntercepted(e *Engine, recorder capability.Recorder, call capability.RecordedCall) error {
	hasReached := false
	record := func(ctx context.Context) error {
		hasReached, call.Metadata = true, callctx.OptionsOf(ctx).Metadata
		call.Key, _ = ctx.Value(capability.OutgoingKey{}).(string)
		return recorder.Record(call)
	}
	_, err := e.passOnce(c.to.around, withoutRecorder(c.ctx), call.Method, CallKind{}, func(ctx context.Context) error {
		var onEnd func(error)
		if e.OnCall != nil {
			ctx, onEnd = e.OnCall(ctx, call.Method, CallKind{})
		}
		_, err := e.passOnce(e.AroundSend, ctx, call.Method, CallKind{}, record)
		if onEnd != nil {
			onEnd(err)
		}
		return err
	})
	if !hasReached {
		_ = recorder.Record(capability.RecordedCall{Method: call.Method, Err: err})
	}
	return err
}
