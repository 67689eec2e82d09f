package gocapnp

import (
	"context"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A serverHook leads through the vat to a server of go-capnp in this program. It has the server's brand, by which the program finds its Go value.
type serverHook struct {
	*hook
	brand capnp.Brand
}

// newServerClient returns a client with the hook h for a server that has come back to the program, in a turn.
//
// If the program still has its own client for the server, that client gets the hook and is returned, so Client.IsSame is true. Returning
// it unchanged would be simpler, but direct calls on a server meet bugs of go-capnp by which a peer can end the process.
func newServerClient(h *hook, object *clientObject) capnp.Client {
	c := capnp.NewClient(serverHook{h, object.brand})
	snapshot := c.Snapshot()
	defer snapshot.Release()
	snapshot.Metadata().Put(hookKey{}, h)

	own, isUsed := object.own.AddRef()
	if isUsed && EngineOf(own) == nil { // It may lead through another vat already.
		capnpbugs.RedirectClient(own, snapshot, &h.server)
	}
	if !h.server.IsValid() {
		h.adapter.After(turns.Func(own.Release))
		return c
	}
	h.adapter.After(turns.Func(c.Release))
	return own
}

// Send lets the program call its object even after the vat has closed.
func (h serverHook) Send(ctx context.Context, s capnp.Send) (*capnp.Answer, capnp.ReleaseFunc) {
	if h.server.IsValid() && h.adapter.Closed().Err() != nil {
		return h.server.Send(ctx, s)
	}
	return h.hook.Send(ctx, s)
}

func (h serverHook) Brand() capnp.Brand { return h.brand }
