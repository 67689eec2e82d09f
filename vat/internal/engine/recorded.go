package engine

import (
	"cmp"

	"github.com/vatwork/vatwork/internal/capability"
)

// A recordedCall is a Call that a durable object may store in its outbox instead of sending it.
type recordedCall struct{ *Call }

// recordOrRefuse ends a call that could not be sent because of err. A Recorder's gate stops all calls, so looking for one
// only here costs other calls nothing.
func (c recordedCall) recordOrRefuse(err error) error {
	var recorder capability.Recorder
	if c.ctx != nil {
		recorder, _ = c.ctx.Value(capability.GateKey{}).(capability.Recorder)
	}
	if recorder == nil {
		return c.refuse(err)
	}
	call := capability.RecordedCall{
		Target: c.to.Client(nil), Method: *c.method, Metadata: c.options.Metadata, Err: c.params.Err,
		HasResults: c.mode != posted && c.raw == nil,
	}
	defer call.Target.Release()
	if c.to != nil {
		call.Err = cmp.Or(call.Err, c.to.err)
	}
	content := c.paramContent()
	if call.Err == nil {
		call.HasReferences = len(c.params.Refs) > 0 || content.Message().CapTable().Len() > 0
		call.Params, call.Err = content.Flat()
	}
	if err := recorder.Record(call); err != nil {
		return c.refuse(err)
	}
	content.Release()
	c.local.Content, c.mode, c.phase = nil, refused, over
	c.options.TellSent()
	if c.callback != nil {
		c.callback()
	}
	return nil
}
