package ref_test

import (
	"context"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/vat"
)

// TestServerOfGoCapnp calls generated methods through a server of go-capnp, without a vat and within a method of a vat. Each gets its own
// parameters, and lets the next call begin when it calls Go.
func TestServerOfGoCapnp(t *testing.T) {
	second := make(chan struct{})
	c := capnp.NewClient(server.New(methodsOf(nil, &shop{greet: func(ctx context.Context, name string) (string, error) {
		if name == "first" {
			vat.Go(ctx)
			<-second
		}
		return polite(vat.Tail(ctx), name)
	}}), nil, nil))
	defer c.Release()
	send := func(ctx context.Context, name string) (*capnp.Answer, capnp.ReleaseFunc) {
		return c.SendCall(ctx, capnp.Send{Method: *greet, ArgsSize: one, PlaceArgs: func(s capnp.Struct) error { return s.SetText(0, name) }})
	}
	call := func(ctx context.Context, name string) (string, error) {
		answer, release := send(ctx, name)
		defer release()
		s, err := answer.Struct()
		if err != nil {
			return "", err
		}
		text, err := s.Ptr(0)
		return text.Text(), err
	}

	_, release := send(t.Context(), "first")
	if text, err := call(t.Context(), "Bob"); text != "Hello, Bob" || err != nil {
		t.Errorf("a call without a vat = %q, %v", text, err)
	}
	close(second)
	release()
	p := newPair(t, &shop{greet: func(ctx context.Context, name string) (string, error) { return call(ctx, "not "+name) }}, vat.Config{})
	if text, err := callGreet(t.Context(), p.shop, "Carol"); text != "Hello, not Carol" || err != nil {
		t.Errorf("a call within a method = %q, %v", text, err)
	}
}
