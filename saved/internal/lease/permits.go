package lease

import (
	"context"
	"time"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/base/syncutil/lock"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/exception"
)

// Calls through links take permits to other nodes, and only the node that has lent those can withdraw them. It lends none once its lease
// is over. So an owner marks the database before it opens a link, and clears the mark if it leaves with all permits returned. An owner
// that finds the mark confirms no revocation until the permits must have run out.

// permits is what a lease knows about the mark.
type permits struct {
	mu          lock.Lock // guards the flags
	outlastedAt time.Time // when the permits of earlier owners have run out

	isRead, isInherited, isMarked bool
}

// withMark calls f with the lock, once the mark has been read.
func (l *Lease) withMark(ctx context.Context, f func(*permits) error) (err error) {
	p := &l.permits
	select {
	case p.mu <- struct{}{}:
		defer p.mu.Unlock()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if !p.isRead {
		var mark []byte
		mark, err = l.Get(ctx, diskkey.Permits)
		p.isRead, p.isInherited, p.isMarked = err == nil, mark != nil, mark != nil
	}
	if err == nil {
		err = f(p)
	}
	if err != nil {
		return exception.Unread("the state of the links", err)
	}
	return nil
}

// BeginLending is called before a link is opened.
func (l *Lease) BeginLending(ctx context.Context) error {
	return l.withMark(ctx, func(p *permits) (err error) {
		if !p.isMarked {
			err = l.Set(ctx, database.Entry{Key: diskkey.Permits, Value: []byte{1}})
			p.isMarked = err == nil
		}
		return err
	})
}

// IsNew reports whether Inherited may be more than 0.
func (l *Lease) IsNew() bool { return time.Now().Before(l.permits.outlastedAt) }

// Inherited returns for how long calls may still run with the permits of an earlier owner.
func (l *Lease) Inherited(ctx context.Context) (left time.Duration, err error) {
	if l.IsNew() {
		err = l.withMark(ctx, func(p *permits) error {
			if p.isInherited {
				left = max(time.Until(p.outlastedAt), 0)
			}
			return nil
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
	if p.isMarked && (!p.isInherited || time.Now().After(p.outlastedAt)) && l.Check() == nil {
		p.isMarked = false
		_ = l.Database.Set(ctx, database.Entry{Key: diskkey.Permits})
	}
}

func newPermits() permits {
	return permits{mu: lock.New(), outlastedAt: time.Now().Add(capability.PermitWait)}
}
