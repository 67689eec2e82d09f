package stop

import (
	"context"
)

// A Participant hosts objects that can move to other nodes. It has no deadline of its own.
type Participant interface {
	// Withdraw begins to move the objects, if another node can take them. Otherwise the participant keeps serving them.
	// It must not block.
	Withdraw()

	// Stop deactivates the remaining objects, and waits for their methods until ctx is done. It returns at most
	// Goodbye later.
	Stop(ctx context.Context)
}

// An Applicant wants to send the calls of a reconnecting reference to this vat.
type Applicant struct {
	Peer     string // the ID of its vat
	HasToken bool   // It sends only calls with a drain token.
}

// A Pass guarantees that the vat serves its holder's calls. When Recalled is closed, the holder makes new calls wait,
// lets the earlier ones arrive, and calls End. A stop waits for that, so no call is lost.
type Pass struct {
	Recalled <-chan struct{}
	End      func() // idempotent
}

// Underway marks the reason why a relay's calls wait as temporary: the object has a host, or is moving to one. A stop waits
// for such calls. It doesn't wait for a service that nobody offers.
type Underway struct{ Err error }

func (u Underway) Error() string { return u.Err.Error() }
func (u Underway) Unwrap() error { return u.Err }
