package lease

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/base/syncutil/lock"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/exception"
)

// Calls through links take permits to other nodes, and only the node that has lent those can withdraw them. It lends none once its lease
// is over. So an owner marks the database before it lends any, and clears the mark if it leaves with all permits returned. An owner
// that finds the mark confirms no revocation until the permits must have run out.

// permits is what a lease knows about the mark.
type permits struct {
	outlastedAt time.Time // when the permits of earlier owners have run out

	mu          lock.Lock // guards isRead, and the mark on disk
	isRead      bool
	isInherited atomic.Bool
	isMarked    atomic.Bool
	isRetrying  atomic.Bool // see MayLend
}

func (p *permits) init() { p.mu, p.outlastedAt = lock.New(), time.Now().Add(capability.PermitWait) }

// withMark calls f with the lock, once the mark has been read.
func (l *Lease) withMark(ctx context.Context, f func()) error {
	p := &l.permits
	select {
	case p.mu <- struct{}{}:
		defer p.mu.Unlock()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if !p.isRead {
		mark, err := l.Get(ctx, diskkey.Permits)
		if err != nil {
			return exception.Unread("the state of the links", err)
		}
		if p.isRead = true; mark != nil {
			p.isInherited.Store(true)
			p.isMarked.Store(true)
		}
	}
	f()
	return nil
}

// BeginLending writes the mark, before a link is opened. If that fails, as on a full disk, the link still works for calls that stay
// in this node.
func (l *Lease) BeginLending(ctx context.Context) {
	if p := &l.permits; !p.isMarked.Load() {
		_ = l.withMark(ctx, func() {
			if !p.isMarked.Load() && !l.isOver.Load() {
				p.isMarked.Store(l.Set(ctx, database.Entry{Key: diskkey.Permits, Value: []byte{1}}) == nil)
			}
		})
	}
}

var errUnmarked = exception.Disconnected("a call through a link can't leave its node while the store can't be written")

// MayLend implements capability.LinkOwner. Without the mark, it tries to write that for later calls.
func (l *Lease) MayLend() error {
	p := &l.permits
	if err := l.Check(); err != nil || p.isMarked.Load() {
		return err
	}
	if l.isOver.Load() {
		return ErrElsewhere
	}
	if !p.isRetrying.Swap(true) {
		go func() {
			defer p.isRetrying.Store(false)
			l.BeginLending(l.Lost)
		}()
	}
	return errUnmarked
}

// IsNew reports whether Inherited may be more than 0.
func (l *Lease) IsNew() bool { return time.Now().Before(l.permits.outlastedAt) }

// MayFollowCrash reports whether l is new, and a member has failed shortly before. An owner of 40003adb leaves no mark, so a revocation
// then has to call PresumeInherited. That gives the other nodes the time to close their sessions with it.
func (l *Lease) MayFollowCrash(node *cluster.Node) bool {
	return l.IsNew() && node != nil && slices.ContainsFunc(node.Members(), func(m cluster.Member) bool {
		return m.State == cluster.Failed && time.Since(m.Since) < 2*capability.PermitWait
	})
}

// PresumeInherited makes l act as if it had found the mark.
func (l *Lease) PresumeInherited() { l.permits.isInherited.Store(true) }

// Inherited returns for how long calls may still run with the permits of an earlier owner.
func (l *Lease) Inherited(ctx context.Context) (left time.Duration, err error) {
	if p := &l.permits; l.IsNew() {
		err = l.withMark(ctx, func() {
			if p.isInherited.Load() {
				left = max(time.Until(p.outlastedAt), 0)
			}
		})
	}
	return left, err
}

// AwaitInherited waits until Inherited is 0.
func (l *Lease) AwaitInherited(ctx context.Context) error {
	left, err := l.Inherited(ctx)
	if left == 0 {
		return err
	}
	ctx, end := Bind(ctx, l.Lost)
	defer end(nil)
	if !clock.Sleep(ctx, left) {
		return context.Cause(ctx)
	}
	return nil
}

// ReturnTime is how long an owner that leaves waits for its permits. All its callers wait meanwhile.
const ReturnTime = 200 * time.Millisecond

// endLending clears the mark, unless permits of an earlier owner may be left. After a failure, the next owner only waits for longer.
func (l *Lease) endLending(ctx context.Context) {
	p := &l.permits
	select {
	case p.mu <- struct{}{}:
		defer p.mu.Unlock()
	default:
		return
	}
	if (!p.isInherited.Load() || !l.IsNew()) && l.Check() == nil && p.isMarked.Swap(false) {
		_ = l.Database.Set(ctx, database.Entry{Key: diskkey.Permits})
	}
}
