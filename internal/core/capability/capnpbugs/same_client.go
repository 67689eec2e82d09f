package capnpbugs

// Client.IsSame compares hooks, so it is false for the program's own client and one that leads to the same object through a vat. A program
// that looks for an object that has come back, to end a subscription for example, would not find it.
//
// Delete this file when IsSame compares brands, and released_client.go is gone.

import "capnproto.org/go/capnp/v3"

// RedirectClient makes c, and all clients that AddRef has made from it, lead to another hook. It stores the former hook in previous before
// any call can reach the new one, and the caller must release it. With another version of go-capnp it does nothing.
func RedirectClient(c capnp.Client, to capnp.ClientSnapshot, previous *capnp.ClientSnapshot) {
	if !isOn {
		return
	}
	to = to.AddRef()
	lock := clientLock.addr(&c)
	lock.Lock()
	defer lock.Unlock()
	snapshotHook.set(previous, clientHook.get(&c))
	clientHook.set(&c, snapshotHook.get(&to))
}
