package stop

import (
	"context"
	"time"
)

// Grace is the default time for a graceful stop.
const Grace = 10 * time.Second

// Goodbye is the time for telling the cluster and the database that a node leaves, even if its grace period is over.
const Goodbye = time.Second

// A Phase says how far a vat's stop has come. It only advances.
type Phase int32

const (
	Serving         Phase = iota
	Withdrawing           // The vat's calls carry a drain token. It still serves all calls.
	Retiring              // Other vats' reconnecting references move away.
	Finishing             // Peers' calls need a token, and local ones are served by their Class.
	Recalling             // Reconnecting references no longer send calls with a token either.
	StoppingObjects       // Shutdown methods run, and new sessions are refused.
	Stopped               // Only closing the vat remains.
)

// A Plan is what a node or a client adds to Vat.Shutdown. All fields are optional.
type Plan struct {
	// Withdraw stops attracting work.
	Withdraw func(context.Context) error

	// Retire moves other vats' reconnecting references away, and returns when their calls have arrived or the context is done.
	Retire func(context.Context)

	// Unpublish releases the published objects. Names are looked up until then.
	Unpublish func()

	// AbortsOwnCalls says not to wait for the results of this vat's calls, except one-way and streaming ones.
	AbortsOwnCalls bool
}
