package gocapnp

import (
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
)

// TestServerWithoutHandlerHasNoFind checks the condition under which the engine refuses a watch at once. In the server's mailbox, the
// watch could delay its Shutdown beyond a stop.
func TestServerWithoutHandlerHasNoFind(t *testing.T) {
	for _, hasHandler := range []bool{false, true} {
		s := server.New(nil, nil, nil)
		if hasHandler {
			s.HandleUnknownMethod = func(capnp.Method) *server.Method { return nil }
		}
		c := capnp.NewClient(s)
		snapshot := c.Snapshot()
		if hasFind := new(clientObject).runner(capnpbugs.ServerOf(snapshot)).Find != nil; hasFind != hasHandler {
			t.Errorf("with a handler: %v, the server has a Find: %v", hasHandler, hasFind)
		}
		snapshot.Release()
		c.Release()
	}
}
