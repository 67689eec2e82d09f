package engine

// This file tells package names which published objects a stopping vat can keep serving.

// OutlivesName reports whether r leads to an object of this vat that serves calls, and that a stop needn't release: an actor,
// which the stop ends anyway, or a plain object without a Shutdown method.
func (r *Ref) OutlivesName() bool {
	o := r.endObject()
	if o == nil {
		return false
	}
	if s, isPlain := o.runner.(*Server); isPlain {
		return s.Release == nil && s.shutdown() == nil
	}
	return !o.hasStopped()
}

// HasStopped reports whether r leads to an actor of this vat that has stopped.
func (r *Ref) HasStopped() bool {
	o := r.endObject()
	return o != nil && o.hasStopped()
}

func (o *object) hasStopped() bool { return !o.isPlain() && o.host().Err() != nil }

// endObject returns the object of its vat that r leads to, or nil.
func (r *Ref) endObject() *object {
	o, _ := r.Endpoint().end.(*object)
	return o
}
