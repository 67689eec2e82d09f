package flood

import (
	"math"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/internal/engine"
)

// Numbers from 2^31 up are negative as an int of 32 bits, so these tests matter with GOARCH=386. The C++ library uses
// such question ids.

func TestHighIDs(t *testing.T) {
	fight(t, "", trial{uncounted: true, flood: func(a *arena) {
		for i, id := range []uint32{1 << 31, math.MaxUint32} {
			a.mallory.send(call(id, object, methodSelf, nil, senderHosted(id)), call(1, answer(id), methodNote, nil))
			a.mallory.want("return results", 3+2*i)
			a.mallory.send(finish(id))
		}
		a.mallory.served()
	}})
}

func TestHighCapabilityIndex(t *testing.T) {
	_, seg := capnp.NewSingleSegmentMessage(nil)
	if r := new(engine.Table).At(capnp.NewInterface(seg, 1<<31).ToPtr()); r != nil {
		t.Errorf("an index beyond the table leads to %v", r)
	}
}
