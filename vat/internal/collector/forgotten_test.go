package collector_test

import (
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/collector"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// A forgotten is an object that reports its end.
type forgotten chan struct{}

func (f forgotten) Shutdown() { close(f) }

// TestForgottenAreCollected forgets references in a program that makes no garbage. The second one comes while the collector pauses.
func TestForgottenAreCollected(t *testing.T) {
	for range 2 {
		ended := make(forgotten)
		engine.NewObject(nil, ended)
		<-ended
	}
}

// TestRefusedCallsAreReleased releases the references that calls were to return, but could not be sent. Other tests may leave references to
// the garbage collector, so the number that is held is not exact.
func TestRefusedCallsAreReleased(t *testing.T) {
	const calls = 10_000
	before := collector.Held()
	for range calls {
		c := engine.Begin(t.Context(), nil, &capnp.Method{}, capnp.ObjectSize{}, 0)
		x := c.Ref(0)
		c.Send()
		x.Release()
	}
	if more := collector.Held() - before; more > calls/2 {
		t.Errorf("%d more references are held", more)
	}
}
