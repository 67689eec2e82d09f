package capnpbugs

// A promised client that was released never resolves, even if another promise, such as a field, was resolved to it. Then Client.Resolve of
// the other promise waits forever.
//
// This is go-capnp's issue 653. Delete this file when a release has pull request 655, and use capnp.NewPromisedClient.

import (
	"reflect"

	"capnproto.org/go/capnp/v3"
)

// NewPromisedClient is like capnp.NewPromisedClient, but fulfill also works after c was released. Call it once at most.
func NewPromisedClient(h capnp.ClientHook) (c capnp.Client, fulfill func(to capnp.Client)) {
	c, resolver := capnp.NewPromisedClient(h)
	if !isOn {
		own := c.AddRef() // The price is that h isn't shut down before it resolves.
		return c, func(to capnp.Client) {
			resolver.Fulfill(to)
			own.Release()
		}
	}
	snapshot := weakSnapshot(c)
	return c, func(to capnp.Client) {
		resolver.Fulfill(to)
		hook := snapshot()
		defer hook.Release()
		if hook.IsValid() && !hook.IsResolved() {
			fulfillHook(hook, to)
		}
	}
}

// weakSnapshot returns a function that returns the present hook of c, or an invalid snapshot once that hook was shut down.
func weakSnapshot(c capnp.Client) func() capnp.ClientSnapshot {
	hook := c.Snapshot()
	defer hook.Release()
	weak := reflect.ValueOf(snapshotHook.get(&hook)).MethodByName("Weak").Call(nil)[0]
	return func() (s capnp.ClientSnapshot) {
		snapshotHook.set(&s, weak.MethodByName("AddRef").Call(nil)[0].Interface())
		return s
	}
}

// fulfillHook resolves a hook that has lost its client. A resolver resolves whichever hook its client leads to, so a new pair does the job.
func fulfillHook(hook capnp.ClientSnapshot, to capnp.Client) {
	c, resolver := capnp.NewPromisedClient(new(capnp.ClientSnapshot))
	defer c.Release()
	var unused capnp.ClientSnapshot
	RedirectClient(c, hook, &unused)
	unused.Release()
	resolver.Fulfill(to)
}
