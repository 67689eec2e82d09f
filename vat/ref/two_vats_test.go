package ref_test

import (
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// These tests hand one vat's references to another vat of the same process, without a connection.

// inTwoVats runs test in fake time.
func inTwoVats(t *testing.T, test func(t *testing.T, a, b *vat.Vat)) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewMemory()
		test(t, startIn(t, network, "a", vat.Config{}), startIn(t, network, "b", vat.Config{}))
	})
}

// A client for another vat's reference leaves nothing to the garbage collector. Intercept and relays use such clients.
func TestClientOfOtherVatReleasesObject(t *testing.T) {
	inTwoVats(t, func(t *testing.T, a, b *vat.Vat) {
		s := &shop{ended: make(chan struct{})}
		object := newShop(s)
		promise, resolver := vat.NewPromise[ref.Ref](a)
		unresolved := vat.ToClient(b, promise)
		resolver.Fulfill(object)
		vat.ToClient(b, promise).Release()
		unresolved.Release()
		promise.Release()
		object.Release()
		synctest.Wait()
		select {
		case <-s.ended:
		default:
			t.Error("the object is still alive")
		}
	})
}
