package keyed

import (
	"context"
	"crypto/rand"
	"sync"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/base/syncutil/lock"
	"github.com/vatwork/vatwork/saved/database"
)

// A database with a full disk still answers, so renewals don't notice it. Failed writes alone don't tell either: one may have
// been refused for its content, or may be the last for hours. So after a failure, the node probes with a write of its own, and
// keeps doing that until one succeeds.

// A probe is as large as the failed writes, within these bounds. Small writes often still fit into a full disk's free pages.
const (
	minProbeBytes = 64 << 10
	maxProbeBytes = 1 << 20
)

const (
	firstProbePause = time.Second
	probePause      = 5 * time.Second
)

// writability is what a service knows about whether its database accepts writes.
type writability struct {
	cause  atomic.Pointer[error] // why the latest failed probe has failed; nil while writes are accepted
	failed chan struct{}         // has a value if a write has failed

	mu      sync.Mutex // guards largest
	largest int        // the size of the next probe; 0 if no write has failed since the last one began
}

// noteFailedWrite is lease.Lease.OnFailure for a slot.
func (x *slot) noteFailedWrite(bytes int, err error) {
	s, w := x.service, &x.service.writability
	if x.Check() != nil {
		s.repeatLog.Warn("a write of durable objects has failed, and their shard may be at another node", "shard", x.number, "err", err)
		return // After a timeout, a probe would lose another shard in the same way.
	}
	s.repeatLog.Error("a write of durable objects has failed", "shard", x.number, "bytes", bytes, "err", err)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.largest = max(w.largest, minProbeBytes, min(bytes, maxProbeBytes))
	lock.Signal(w.failed)
}

func (w *writability) takeLargest() (bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	bytes, w.largest = w.largest, 0
	return bytes
}

// watchWrites keeps s.writability up to date until ctx ends.
func (s *Service) watchWrites(ctx context.Context) {
	w := &s.writability
	for {
		select {
		case <-w.failed:
		case <-ctx.Done():
			return
		}
		for size, pause := 0, firstProbePause; clock.Sleep(ctx, pause); pause = probePause {
			largest := w.takeLargest()
			if largest == 0 && w.cause.Load() == nil {
				break
			}
			size = max(largest, size/4, minProbeBytes) // It shrinks, because the database may limit the size of a write.
			x := s.lowestSlot()
			if x == nil {
				if w.cause.Swap(nil) != nil {
					s.Log.Info("this node has no shards, so it no longer tests whether the database of durable objects is writable")
				}
				break
			}
			if err := x.probe(ctx, size); err != nil {
				if ctx.Err() == nil && w.cause.Swap(&err) == nil {
					s.Log.Error("the database of durable objects does not accept writes", "err", err)
				}
			} else if w.cause.Load() == nil {
				break
			} else if largest == 0 { // While writes still fail, a probe that happens to fit must not reset the alert.
				w.cause.Store(nil)
				s.Log.Info("the database of durable objects accepts writes again")
				break
			}
		}
	}
}

// lowestSlot returns the slot for probes, or nil if the node has none. They all use the same, so that the next probe replaces an entry
// that the last one couldn't delete.
func (s *Service) lowestSlot() (lowest *slot) {
	for _, x := range s.slots.Slots() {
		if x.Check() == nil && (lowest == nil || x.number < lowest.number) {
			lowest = x
		}
	}
	return lowest
}

// probe writes an entry and deletes it.
func (x *slot) probe(ctx context.Context, bytes int) error {
	value := make([]byte, bytes)
	rand.Read(value) // The database must not compress it.
	db, ctx := x.Database, context.WithoutCancel(ctx)
	if err := db.Set(ctx, database.Entry{Key: diskkey.Probe, Value: value}); err != nil {
		return err
	}
	return db.Set(ctx, database.Entry{Key: diskkey.Probe})
}
