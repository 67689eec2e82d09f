package route

import (
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/vat/ref"
)

// idle is how long a slot keeps a reference that At has returned. This way, programs that call At for each call reuse the reference.
const idle = 30 * time.Second

// sweepEvery bounds these references for a program that calls many keys: a slot keeps only those that were used while
// about this many new ones came.
const sweepEvery = 32

// sweep forgets references that nobody uses. It returns false, and ends the session, if none is left.
func (s *slot) sweep() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.sweepLocked(); len(s.references) > 0 {
		return true
	}
	s.session, s.isRunning = storeapi.Slot{}, false
	return false
}

func (s *slot) sweepLocked() {
	s.added = 0
	for _, x := range s.references {
		if !x.isUsed {
			x.unkeep()
		}
		x.isUsed = false
		s.forgetIfUnused(x)
	}
}

// unkeep lets the reference end with its last holder. The caller holds the slot's mutex.
func (x *reference) unkeep() {
	if x.isKept {
		x.relay.Release()
	}
	x.withClient.Release()
	x.withClient, x.isKept = ref.Ref{}, false
}

// forgetIfUnused removes a reference that nobody holds, and reports whether it has. The caller holds mu.
func (s *slot) forgetIfUnused(x *reference) bool {
	if !x.relay.IsUnused() {
		return false
	}
	delete(s.references, x.target)
	s.disconnect(x)
	return true
}
