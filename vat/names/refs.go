package names

import (
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// takeOver returns a reference for the registry to keep, or null if x has resolved to null. It releases x.
func takeOver(v *vat.Vat, x ref.Ref) ref.Ref {
	defer x.Release()
	return kernel.Keep(v, x)
}

// newShared is engine.NewShared. The caller must release the reference.
func newShared[S any](methods []ref.Method, server *S, onUnused func()) (ref.Ref, engine.Weak) {
	r, weak := engine.NewShared(methods, server, onUnused)
	return engine.Wrap[ref.Ref](r), weak
}

// revive returns a new reference to an object of newShared, or null if that has ended. The caller must release it.
func revive(w engine.Weak) ref.Ref { return engine.Wrap[ref.Ref](w.Ref()) }
