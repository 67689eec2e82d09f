package capnpbugs

// Client.IsSame is false for the program's own client and one that leads to the same object through a vat.
//
// Delete this file when IsSame compares brands.

import (
	"reflect"
	"sync"

	"capnproto.org/go/capnp/v3"
)

// RedirectClient makes c, and all clients that AddRef has made from it, lead to another hook. It returns the hook to which they have led. The
// caller must release it. With another version of go-capnp, it does nothing, and the hook is not valid.
func RedirectClient(c capnp.Client, to capnp.ClientSnapshot) (before capnp.ClientSnapshot) {
	if !isOn {
		return before
	}
	return redirectClient(c, to)
}

func redirectClient(c capnp.Client, to capnp.ClientSnapshot) (before capnp.ClientSnapshot) {
	cursor := []string{"client", "state", "val", "cursor", "cell", "value", "hook"}
	mu := private(&c, append(cursor, "mu")...).Addr().Interface().(*sync.Mutex)
	hook := private(&c, append(cursor, "val")...)
	to = to.AddRef()
	mu.Lock()
	defer mu.Unlock()
	private(&before, "hook").Set(reflect.ValueOf(hook.Interface()))
	hook.Set(private(&to, "hook"))
	return before
}
