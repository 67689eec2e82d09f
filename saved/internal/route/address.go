package route

import (
	"github.com/vatwork/vatwork/internal/core/capability"
)

// An Address identifies a durable object.
type Address struct{ Kind, Key string }

func (a Address) String() string { return a.Kind + "/" + a.Key }

// AddressOf returns the object that a call is for. It reports false unless the call's reference is from At.
func AddressOf(call capability.RecordedCall) (a Address, ok bool) {
	if x, isLabeled := call.Label.(*reference); isLabeled && !x.isGrant {
		return x.address(), true
	}
	return a, false
}
