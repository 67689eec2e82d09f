package engine

import (
	"weak"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// An ObjectID identifies an object of a vat, without keeping it alive. It is comparable.
type ObjectID struct{ pointer any }

func newObjectID[T any](p *T) ObjectID { return ObjectID{weak.Make(p)} }

// ObjectAt identifies the object of this vat that dest leads to, also through a membrane. It returns the zero value for a promise, and for
// an object of a peer. It is called in turns.
func ObjectAt(dest graph.Destination) ObjectID {
	o, isLocal := session.Behind(dest, nil).(*session.Object)
	if !isLocal {
		return ObjectID{}
	}
	if b := bindingAt(o); b != nil { // An object can get another session.Object each time it is passed to the loop.
		return newObjectID(b.object)
	}
	return newObjectID(o)
}

// ObjectID is like ObjectAt, for a reference. It must not be called in a turn.
func (r *Ref) ObjectID() (id ObjectID) {
	if r == nil || r.err != nil {
		return id
	}
	switch end := r.end().(type) {
	case *object:
		return newObjectID(end)
	case graph.Destination:
		r.e.Load().Loop.Run(func() { id = ObjectAt(r.destination()) })
	}
	return id
}

// IsSame reports whether r and other are known to refer to the same object. Both may be null.
func (r *Ref) IsSame(other *Ref) bool {
	switch {
	case r == other:
		return true
	case r == nil, other == nil, r.err != nil, other.err != nil:
		return false
	}
	return r.end() == other.end()
}

// end returns the object that r leads to. For an object in another vat, it returns the destination
// through which the vat of r reaches the object.
func (r *Ref) end() any {
	e := r.e.Load()
	switch {
	case r.own != nil:
		return r.own
	case r.local.Load() != nil && !r.isReleased():
		return r.object()
	case e == nil: // The call that returns r was not sent yet.
		return r
	}
	var end graph.Destination
	e.Loop.Run(func() { end = graph.End(r.destination()) })
	if end == releasedTarget { // All released references lead there.
		return r
	}
	if b := bindingAt(end); b != nil {
		return b.object
	}
	return end
}

// An Endpoint identifies where a reference leads. It is comparable, and meaningful while the reference isn't released.
type Endpoint struct{ end any }

// Endpoint returns where r, which may be null, leads now.
func (r *Ref) Endpoint() Endpoint {
	if r == nil || r.err != nil {
		return Endpoint{r}
	}
	return Endpoint{r.end()}
}
