package dormant

import (
	"context"
	"net/url"
	"strings"
	"sync/atomic"
	"unicode"
	"unicode/utf8"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/core/capability"
)

// ErrDeactivated is the cause with which a deactivated instance ends.
var ErrDeactivated error = exc.New(exc.Disconnected, "", "the object was deactivated")

// ExpiryKey is the key of a context in that of a method. It ends when the method's instance has expired, and takes the
// contexts of vat.UntilShutdown with it.
type ExpiryKey struct{}

// Config describes an actor that can be dormant.
type Config struct {
	// Open is the lazy constructor. It gets the context of Instance.Activate. Its error is not a failure of the actor.
	Open func(ctx context.Context, x Instance) (Activation, error)

	// Path replaces the actor's name in the tree, unless it is "". It need not be unique: see [Path].
	Path string

	// Methods, unless it is nil, is shared by the actors of one vat that have the same methods. Package host stores the first result of
	// host.Config.Produce there, and doesn't call that again. So those methods must reach their object through Dispatcher.
	Methods    *atomic.Value
	Dispatcher Dispatcher

	// Actor is set when the actor is spawned, before host.Config.OnSpawn is called.
	Actor Actor
}

// A Dispatcher runs an object's methods, by their index.
type Dispatcher interface {
	Dispatch(ctx context.Context, method int, call capability.Incoming) error
}

// Path returns the name in the tree of a durable object, given as KIND/KEY. Bytes that are unsafe in a terminal are
// escaped as in a URL.
func Path(kindAndKey string) string {
	var path strings.Builder
	path.Grow(len("object/") + len(kindAndKey))
	path.WriteString("object/")
	for rest := kindAndKey; rest != ""; {
		r, size := utf8.DecodeRuneInString(rest)
		if r != utf8.RuneError && unicode.IsPrint(r) {
			path.WriteString(rest[:size])
		} else {
			path.WriteString(url.PathEscape(rest[:size]))
		}
		rest = rest[size:]
	}
	return path.String()
}

// An Activation is the state of an active instance.
type Activation interface {
	// RunCallback runs a timer, a monitor or a function of vat.Actor.Do.
	RunCallback(ctx context.Context, f func(context.Context))
	// Shutdown is the last step of the instance. Methods that have called vat.Go may still run.
	Shutdown()
	// IsQuiet reports whether Shutdown would run no code of the program, and has no write to wait for. It must not block.
	IsQuiet() bool
}

// An Instance is one instance of an actor that can be dormant.
type Instance interface {
	// Activate returns the instance's activation, and calls Config.Open if there is none. Only methods may call it.
	// caller ends a wait for another method that does so, and ctx is for Open.
	Activate(caller, ctx context.Context) (Activation, error)
	// Expire deactivates the instance when its methods have returned, or before the next one begins. It does not block.
	Expire()
}

// An Actor is an actor that can be dormant. For inTurn, pass whether the caller is a function of host.Host.InTurn.
type Actor interface {
	// Usage says what the actor is doing.
	Usage(inTurn bool) Usage
	// Deactivate begins to end an instance that is Idle or InCallback, and cancels its callbacks. It returns the usage
	// that it found, and a channel that is closed when the instance has ended, or nil if it did nothing.
	Deactivate(inTurn bool) (Usage, <-chan struct{})
	// Discard is like Deactivate, whatever the usage, but neither cancels running methods nor waits for them.
	Discard() <-chan struct{}
	// HoldTimers sets whether the current activation's timers and monitors are postponed. The next call resumes them.
	HoldTimers(holds bool)
	// Instance returns the instance whose method runs with ctx.
	Instance(ctx context.Context) Instance
}

// Usage says what an actor is doing.
type Usage int

const (
	Dormant    Usage = iota // It is not active, and nothing runs.
	Idle                    // It is active, and nothing runs.
	InCallback              // Only timers, monitors and functions of vat.Actor.Do run.
	Busy                    // A call runs, or an instance is starting or ending.
)
