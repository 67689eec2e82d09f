package capnpbugs

import (
	"context"
	"slices"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"
)

// TestEnqueue adds a method that the server does not have to its queue, behind a call that runs.
func TestEnqueue(t *testing.T) {
	needsFields(t)
	var order []string
	begun, goOn, done := make(chan struct{}), make(chan struct{}), make(chan struct{})
	own := server.Method{Method: capnp.Method{MethodName: "own"}, Impl: func(context.Context, *server.Call) error {
		close(begun)
		<-goOn
		order = append(order, "own")
		return nil
	}}
	c := capnp.NewClient(server.New([]server.Method{own}, nil, nil))
	defer c.Release()
	_, release := c.SendCall(t.Context(), capnp.Send{})
	defer release()
	<-begun

	hook := c.Snapshot()
	defer hook.Release()
	s := ServerOf(hook)
	if len(s.Methods()) != 1 || s.Methods()[0].MethodName != "own" {
		t.Errorf("the server has the methods %v, want own", s.Methods())
	}
	s.Enqueue(&server.Method{Impl: func(context.Context, *server.Call) error {
		order = append(order, "other")
		close(done)
		return nil
	}}, capnp.Recv{ReleaseArgs: func() {}, Returner: new(capnp.StructReturner)})
	close(goOn)
	<-done
	if want := []string{"own", "other"}; !slices.Equal(order, want) {
		t.Errorf("the methods ran in the order %v, want %v", order, want)
	}
}
