package host

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/core/capability"
)

// A Shutdown is an object's Shutdown method, in its most general form.
type Shutdown func(context.Context) error

// ShutdownOf returns the Shutdown method of x, or nil. The method may take a context, and may return an error. The result is also
// nil if Shutdown implements an RPC method of a schema, because the runtime must not call that.
func ShutdownOf(x any, methods []capability.Method) Shutdown {
	switch x := x.(type) {
	case interface{ Shutdown() }:
		return func(context.Context) error { x.Shutdown(); return nil }
	case interface{ Shutdown() error }:
		return func(context.Context) error { return x.Shutdown() }
	case interface{ Shutdown(context.Context) }:
		return func(ctx context.Context) error { x.Shutdown(ctx); return nil }
	case interface{ Shutdown(context.Context) error }:
		NoteSchemaShutdown(x, methods)
		t := reflect.TypeOf(x)
		if _, isOfSchema := schemaShutdowns.Load(t); !isOfSchema && !callsOtherShutdown(t, nil) {
			return x.Shutdown
		}
	}
	return nil
}

// schemaShutdowns is the set of Go types whose Shutdown method implements an RPC method.
var schemaShutdowns sync.Map

// NoteSchemaShutdown records the type of x if methods has an RPC method named shutdown. The same value may also serve another
// interface, and releasing that object must not call Shutdown.
func NoteSchemaShutdown(x any, methods []capability.Method) {
	if _, has := x.(interface{ Shutdown(context.Context) error }); !has {
		return
	}
	if slices.ContainsFunc(methods, func(m capability.Method) bool { return strings.EqualFold(m.MethodName, "shutdown") }) {
		schemaShutdowns.Store(reflect.TypeOf(x), nil)
	}
}

var (
	referenceType = reflect.TypeFor[interface{ WaitStreaming(context.Context) error }]()
	shutdownType  = reflect.TypeFor[interface{ Shutdown(context.Context) error }]()
)

// callsOtherShutdown reports whether t is or embeds a reference with a Shutdown method, which would call another object. outer has the
// types that embed t, because a type can embed a pointer to itself.
func callsOtherShutdown(t reflect.Type, outer []reflect.Type) bool {
	if !t.Implements(shutdownType) || slices.Contains(outer, t) {
		return false
	}
	outer = append(outer, t)
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return t.Implements(referenceType)
	}
	for field := range t.Fields() {
		if field.Anonymous && (field.Name == "Ref" && t.NumField() == 1 || callsOtherShutdown(field.Type, outer)) {
			return true
		}
	}
	return false
}

// CallShutdown calls a Shutdown method of the actor, which must belong to a vat. The vat reports its error.
func (h *Host) CallShutdown(shutdown Shutdown) {
	h.Queue().(vatQueue).CallShutdown(shutdown, h.shutdownLimit())
}

// shutdownLimit returns how long the actor waits for a Shutdown method.
func (h *Host) shutdownLimit() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.isLazy && h.state != stopping {
		return lazyShutdownLimit
	}
	return h.settings.policy.StopTimeout
}
