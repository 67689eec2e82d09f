package route

import "capnproto.org/go/capnp/v3"

// An Address identifies a durable object.
type Address struct{ Kind, Key string }

func (a Address) String() string { return a.Kind + "/" + a.Key }

// addressKey is the key of the Address in the metadata of a client from At.
type addressKey struct{}

// attachTo makes AddressOf return a for c and its copies. c may be null.
func (a Address) attachTo(c capnp.Client) {
	withMetadata(c, func(md *capnp.Metadata) { md.Put(addressKey{}, a) })
}

// AddressOf returns the object that a client from At leads to. It reports false for other clients.
func AddressOf(c capnp.Client) (a Address, ok bool) {
	withMetadata(c, func(md *capnp.Metadata) {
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
