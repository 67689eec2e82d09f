package expiry

import (
	"context"
	"encoding/binary"
	"time"

	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// A Sweeper deletes one type of expired data from a store, for as long as one node holds that. Only one goroutine may use it.
//
// While data waits for the clock to settle, an entry has the time of day at which the wait began. A later holder trusts that
// time once its own clock is past it by the wait. Otherwise nothing would expire on nodes that restart often. Earlier
// releases ignore the entry.
type Sweeper struct {
	Clock *Clock
	DB    database.Database
	Key   string // of the entry

	isRead      bool
	noted       time.Time // zero without an entry
	isInherited bool
}

// Sweep calls remove, which deletes what has expired by Earliest, and reports whether more has by Now.
func (s *Sweeper) Sweep(ctx context.Context, remove func(Reading) (isWaiting bool, _ error)) error {
	if err := s.read(ctx); err != nil {
		return err
	}
	r := s.Clock.Read()
	if s.isInherited && r.Now.Sub(s.noted) >= s.Clock.wait && s.noted.After(r.Earliest) {
		r.Earliest = s.noted
	}
	isWaiting, err := remove(r)
	isUseful := s.noted.After(r.Earliest) && !s.noted.After(r.Now)
	if err != nil || isWaiting && isUseful || !isWaiting && s.noted.IsZero() {
		return err
	}
	entry := database.Entry{Key: s.Key}
	s.noted, s.isInherited = time.Time{}, false
	if isWaiting {
		s.noted, entry.Value = r.Now, binary.BigEndian.AppendUint64(nil, uint64(r.Now.UnixNano()))
	}
	err = s.DB.Set(context.WithoutCancel(ctx), entry)
	s.isRead = err == nil
	return err
}

func (s *Sweeper) read(ctx context.Context) error {
	if s.isRead {
		return nil
	}
	value, err := s.DB.Get(ctx, s.Key)
	if err != nil && !storage.IsDamaged(err) {
		return err
	}
	s.noted, s.isRead, s.isInherited = time.Time{}, true, true
	if len(value) == 8 {
		s.noted = time.Unix(0, int64(binary.BigEndian.Uint64(value)))
	} else if err != nil { // The next write replaces or deletes it.
		s.noted = time.Unix(0, 0)
	}
	return nil
}
