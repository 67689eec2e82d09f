package route

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/core/capability"
)

// An Address identifies a durable object.
type Address struct{ Kind, Key string }

func (a Address) String() string { return a.Kind + "/" + a.Key }

// addressKey is the key of the Address in the metadata of a client from At.
type addressKey struct{}

// attachTo makes AddressOf return a for the calls on c and its copies.
func (a Address) attachTo(c capnp.Client) {
	withMetadata(c, func(md *capnp.Metadata) { md.Put(addressKey{}, a) })
}

// AddressOf returns the object that a call is for. It reports false unless the call's reference is from At.
func AddressOf(call capability.RecordedCall) (a Address, ok bool) {
	if x, isLabeled := call.Label.(*reference); isLabeled && !x.isGrant {
		return x.address(), true
	}
	withMetadata(call.Target, func(md *capnp.Metadata) {
		value, _ := md.Get(addressKey{})
		a, ok = value.(Address)
	})
	return a, ok
}

func withMetadata(c capnp.Client, f func(*capnp.Metadata)) {
	s := c.Snapshot()
	defer s.Release()
	if !s.IsValid() {
		return
	}
	md := s.Metadata()
	md.Lock()
	defer md.Unlock()
	f(md)
}
