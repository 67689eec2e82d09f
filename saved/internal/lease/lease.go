package lease

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/syncutil"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// ErrElsewhere is the error of calls on an object that another node may have.
var ErrElsewhere = exc.New(exc.Disconnected, "", "the object may be at another node now")

// A Lease is the right of this node to host the objects of a store or of a slot, and to write their entries.
type Lease struct {
	database.Database               // the entries; see Set and Range
	held              database.Held // the same, or nil if no other node can take them

	// Lost ends when other nodes may host the objects, and Lose ends it.
	Lost context.Context
	Lose func()

	// OnFailure gets the size and the error of each failed Set. It may be nil, and must be set before the first one.
	OnFailure func(bytes int, err error)

	// renewed waits until the lease is renewed if that is late, and returns nil if no other node has had it meanwhile; nil if it can't be renewed.
	renewed func(context.Context) error

	syncutil.Counter // of the methods of the objects, and of other work that has to end before the lease does

	servers syncutil.Counter // that are open, or being opened
	isOver  atomic.Bool      // see Finish
	permits permits
}

// New returns a lease of the entries in db, which lasts until its methods Lose and Finish are called. renewed is database.Membership.Confirm for
// a slot, and otherwise nil.
func New(db database.Database, renewed func(context.Context) error) *Lease {
	lost, lose := context.WithCancelCause(context.Background())
	l := &Lease{Database: db, Lost: lost, Lose: func() { lose(ErrElsewhere) }, renewed: renewed}
	l.permits.init()
	l.held, _ = db.(database.Held)
	return l
}

// Taken returns a channel that is closed when another node can take the entries, or soon after. It is nil if no other node can.
func (l *Lease) Taken() <-chan struct{} {
	if l.held == nil {
		return nil
	}
	return l.held.Lost()
}

// Check returns an error if other nodes may have the entries. It only looks at the clock.
func (l *Lease) Check() error {
	if l.held != nil && l.held.Err() != nil {
		return ErrElsewhere
	}
	return nil
}

// Confirm is like Check. If the renewal of the lease is late, it waits for that: other nodes may still not have taken the entries.
func (l *Lease) Confirm(ctx context.Context) error {
	err := l.Check()
	if err == nil || l.renewed == nil {
		return err
	}
	ctx, end := Bind(ctx, l.Lost)
	defer end(nil)
	if l.renewed(ctx) != nil {
		return err
	}
	return l.Check()
}

// BeginServer counts a server of an object until EndServer is called. It returns an error if the lease is over.
func (l *Lease) BeginServer() error {
	l.servers.Begin() // first, so that GiveUp waits for a server that Finish has not kept out
	if l.isOver.Load() {
		l.servers.End()
		return ErrElsewhere
	}
	return nil
}

func (l *Lease) EndServer() { l.servers.End() }

// Finish keeps objects from opening more servers.
func (l *Lease) Finish() { l.isOver.Store(true) }

// Patience is how long a node waits for the methods of its objects when their store closes, or when another node takes over.
// When the node itself stops, its grace period applies instead.
const Patience = 10 * time.Second

// GiveUp leaves the entries to the next node, after Finish. Until ctx is done, it waits for the end of all servers, so that the next node opens its
// own ones only after that. hasCanceled says that some were still running. endLinks then ends all use of links, and reports whether
// their permits are back.
func (l *Lease) GiveUp(ctx context.Context, log *slog.Logger, endLinks func() bool) (hasCanceled bool, _ error) {
	hasCanceled = !l.servers.AwaitIdle(ctx)
	if hasCanceled {
		log.Warn("methods of saved objects still run, and are canceled")
	}
	if endLinks() {
		l.endLending(ctx)
	}
	l.Lose() // Methods that still run may wait for a renewal of the slots, and a node that stops makes none.
	return hasCanceled, l.Close()
}

// ErrCanceled is the error of closing a store or a service whose methods have outlasted the wait.
var ErrCanceled = fmt.Errorf("saved: methods of durable objects were still running, and were canceled: %w", context.DeadlineExceeded)

// Bind returns a context that also ends with each of others, and for the same cause. The caller must call end.
func Bind(ctx context.Context, others ...context.Context) (_ context.Context, end func(cause error)) {
	ctx, cancel := context.WithCancelCause(ctx)
	stops := make([]func() bool, len(others))
	for i, other := range others {
		stops[i] = context.AfterFunc(other, func() { cancel(context.Cause(other)) })
	}
	return ctx, func(cause error) {
		for _, stop := range stops {
			stop()
		}
		cancel(cause)
	}
}

// Acquire calls f, which waits for a database, with a context that also ends with running: that of the node.
func Acquire[T any](ctx, running context.Context, f func(context.Context) (T, error)) (T, error) {
	ctx, end := Bind(ctx, running)
	defer end(nil)
	result, err := f(ctx)
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("%w: %w", ctx.Err(), err) // The cause of the context may say something else.
	}
	return result, err
}

// Set changes all entries or none. When it returns nil, the changes are on disk. Otherwise they may be there all the same: every error is an
// *UnsureError.
func (l *Lease) Set(ctx context.Context, entries ...database.Entry) error {
	err := l.Database.Set(ctx, entries...)
	if err == nil {
		return nil
	}
	if isCanceled := ctx.Err() != nil && errors.Is(err, ctx.Err()); l.OnFailure != nil && !isCanceled {
		bytes := 0
		for _, e := range entries {
			bytes += len(e.Key) + len(e.Value)
		}
		l.OnFailure(bytes, err)
	}
	return Unsure(err)
}

// An UnsureError is the error of a write that may be on disk all the same.
type UnsureError struct{ error }

// Unsure returns err as an *UnsureError.
func Unsure(err error) error { return &UnsureError{err} }

func (e *UnsureError) Unwrap() error { return e.error }

// Range yields the entries whose keys begin with prefix and are greater than after, in order. No database is being read while the caller handles an
// entry, so the caller may change entries meanwhile.
func (l *Lease) Range(ctx context.Context, prefix, after string) iter.Seq2[database.Entry, error] {
	return storage.Entries(ctx, l.Database, storage.Selection{Prefix: prefix, After: after})
}

// Select implements storage.Selector.
func (l *Lease) Select(ctx context.Context, s storage.Selection) (storage.Page, error) {
	return storage.Select(ctx, l.Database, s)
}
