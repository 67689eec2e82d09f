package engine

import (
	"reflect"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
)

// A Box holds a Ref. ref.Ref embeds a Box, and so do all reference types of vatgen's code. Its methods are not exported, so programs
// can't reach the Ref, while the functions of this file can.
//
// In these functions, C is a ref.Kind: a type that embeds a Box, or a client type of capnpc-go's code.
type Box struct{ r *Ref }

// BoxOf returns a box with r.
func BoxOf(r *Ref) Box { return Box{r} }

// Unbox returns the Ref in b.
func Unbox(b Box) *Ref { return b.r }

func (b Box) get() *Ref   { return b.r }
func (b *Box) set(r *Ref) { b.r = r }

// Boxed is a type that embeds a Box.
type Boxed interface{ get() *Ref }

// A setter is a pointer to such a type.
type setter interface{ set(*Ref) }

// RefIn returns the Ref in x. It returns nil if x is nil, null, or a client.
func RefIn(x any) *Ref {
	if box, ok := x.(Boxed); ok {
		return box.get()
	}
	return nil
}

// RefsIn returns RefIn of each element.
func RefsIn[T any](all []T) []*Ref {
	refs := make([]*Ref, len(all))
	for i, x := range all {
		refs[i] = RefIn(x)
	}
	return refs
}

// Wrap returns r as a C, which must embed a Box. Unlike As, it leaves the release to the caller.
func Wrap[C any, P interface {
	*C
	setter
}](r *Ref) (x C) {
	P(&x).set(r)
	return x
}

// As converts r to a C for the program, and takes ownership of r. If e is nil, a client belongs to the vat of r.
func As[C any](e *Engine, r *Ref) (x C) {
	if box, ok := any(&x).(setter); ok {
		if r != nil && r.err != nil && e != nil { // Hooks, metrics and timelines see only calls that have a vat.
			r = NewOwnedRef(e, &graph.Broken{Err: fault.ExceptionOf(r.err)})
		}
		r.entrust()
		box.set(r)
		return x
	}
	defer r.Release()
	return convertClient[C](r.Client(e))
}

// ClientAs converts c to a C with the same interceptors, and takes ownership of c.
func ClientAs[C any](e *Engine, c capnp.Client) (x C) {
	if _, ok := any(&x).(setter); !ok {
		return convertClient[C](c)
	}
	source := e.converter().RefOf(c)
	r := FromClient(e, c)
	if source != nil {
		r.around = source.around
	}
	return As[C](e, r)
}

// ToClient returns a client for x. The caller must release it. If e is nil, the client belongs to the vat of x.
func ToClient[C any](e *Engine, x C) capnp.Client {
	if box, ok := any(x).(Boxed); ok {
		return box.get().Client(e)
	}
	return convertClient[capnp.Client](x).AddRef()
}

// Keep is Ref.Keep for a reference of either kind.
func Keep[C any](e *Engine, x C) *Ref {
	if box, ok := any(x).(Boxed); ok {
		return box.get().Keep(e)
	}
	return FromClient(e, ToClient(e, x))
}

// IntoClient is like ToClient, but takes ownership of x if x is a client.
func IntoClient[C any](e *Engine, x C) capnp.Client {
	if box, ok := any(x).(Boxed); ok {
		return box.get().Client(e)
	}
	return convertClient[capnp.Client](x)
}

// convertClient converts between capnp.Client and the client types of capnpc-go's code.
func convertClient[C any](client any) C {
	return reflect.ValueOf(client).Convert(reflect.TypeFor[C]()).Interface().(C)
}
