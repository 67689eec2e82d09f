package references

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/vatwork/vatwork/saved/internal/storage"
)

// settled is how long an expired reference stays in the database at least. Otherwise, a clock that is wrong for some minutes,
// for example after a boot, would destroy objects for good.
const settled = 10 * time.Minute

// A settledClock remembers readings of the time of day, and when the program took the last one.
type settledClock struct {
	old, recent time.Time
	taken       time.Duration
}

// read notes the time of day now, for a program that has run for the given time. It returns an earlier reading that is at least as old as settled, or
// the zero time if there is none yet. If the clock was ahead at an earlier reading, read begins again.
func (c *settledClock) read(running time.Duration, now time.Time) time.Time {
	now = now.Round(0)
	switch {
	case now.Before(c.recent):
		c.old, c.recent, c.taken = time.Time{}, now, running
	case c.recent.IsZero() || running-c.taken >= settled:
		c.old, c.recent, c.taken = c.recent, now, running
	}
	return c.old
}

// maxExpired is how many references revokeExpired ends at once, so that restores do not wait long.
const maxExpired = 1000

// revokeExpired removes the references that end before now, with their objects if no other reference is left.
func (s *Store) revokeExpired(ctx context.Context, now time.Time) error {
	most := maxExpired
	if s.hasRemove {
		most = 64 // Each write also has the recipes of removed objects.
	}
	for {
		expired, err := s.expired(ctx, now, most)
		if err != nil || len(expired) == 0 {
			return err
		}
		if _, err := s.revoke(ctx, errExpired, expired...); err != nil || len(expired) < most {
			return err
		}
	}
}

// expired returns up to most references that end before now and are still in the database.
func (s *Store) expired(ctx context.Context, now time.Time, most int) (all []digest, err error) {
	end := expiryKey(now.UnixNano())
	for e, err := range storage.Entries(ctx, s.database(), storage.Selection{Prefix: byExpiry, Before: end}) {
		if err != nil && !storage.IsDamaged(err) {
			return nil, err
		}
		if len(all) == most {
			break
		}
		all = append(all, digest(e.Key[len(end):]))
	}
	return all, nil
}

// unreachable returns the objects whose references have all expired, and are still in the database: see settled.
func (s *Store) unreachable(ctx context.Context, now time.Time) (map[string]bool, error) {
	expired, err := s.expired(ctx, now, math.MaxInt)
	if err != nil {
		return nil, err
	}
	count := map[string]int{} // of the expired references of each object
	for _, d := range expired {
		r, err := s.read(ctx, d)
		if err == nil {
			count[string(r.Object)]++
		} else if !errors.Is(err, errNone) && !storage.IsDamaged(err) {
			return nil, err
		}
	}
	all := map[string]bool{}
	for object, n := range count {
		references, err := s.digestsAt(ctx, byObject+object)
		if err != nil {
			return nil, err
		}
		all[object] = len(references) <= n
	}
	return all, nil
}
