package kernel

import (
	"reflect"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/ref"
)

// IsUntyped reports whether t, a ref.Kind, can refer to an object of any interface.
func IsUntyped(t reflect.Type) bool {
	return t == reflect.TypeFor[ref.Ref]() || t == reflect.TypeFor[capnp.Client]()
}
