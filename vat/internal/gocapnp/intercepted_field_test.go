package gocapnp_test

import (
	"context"
	"reflect"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/examples/api/party"
	"github.com/vatwork/vatwork/internal/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat"
)

// TestRuntimeTakesNoField pipelines a call of vatgen's code through an interceptor. go-capnp's map of fields must stay nil, because
// otherwise a slow holder of the promise's lock makes package capnpbugs read all stacks.
func TestRuntimeTakesNoField(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	v, err := vat.New(vat.Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer v.Close()
	answers, proceed := make(chan *capnp.Answer, 2), make(chan struct{})
	object := party.CapBlaFunc(func(context.Context, string) (party.CapBar, error) {
		<-proceed
		return party.CapBarFunc(func(_ context.Context, arg string) (string, error) { return arg, nil }), nil
	})
	defer object.Release()
	bla := vat.Intercept(v, object, func(ctx context.Context, _ vat.ClientCall, next vat.Sender) (*capnp.Answer, capnp.ReleaseFunc) {
		answer, release := next(ctx)
		answers <- answer
		return answer, release
	})
	defer bla.Release()
	bar := bla.Bar(t.Context(), "")
	defer bar.Release()
	fields := reflect.ValueOf(<-answers)
	for _, name := range []string{"f", "promise", "state", "val", "clients"} {
		fields = reflect.Indirect(fields).FieldByName(name)
	}
	if !fields.IsNil() {
		t.Error("the runtime has taken a field from go-capnp")
	}
	close(proceed)
	if got, err := bar.Creek(t.Context(), "x"); got != "x" {
		t.Errorf("Creek() = %q, %v", got, err)
	}
}
