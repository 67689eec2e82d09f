package health

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

// services finds the names that a node has published for one of its own actors, which has since failed for good.
type services struct {
	mu        sync.Mutex
	checkedAt time.Time
	failed    map[string]failure // by name
}

type failure struct {
	err       error
	heldUntil time.Time // the registry forgets the name only after this, unless it is withdrawn
}

// check returns the failure of a service that was neither published again nor withdrawn, or nil.
func (s *services) check(v *vat.Vat, registry *names.Registry) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, own := time.Now(), ownNames(v, registry)
	for name, f := range s.failed {
		if record, isHeld := own[name]; isHeld && record.State == names.Live || !isHeld && now.Before(f.heldUntil) {
			delete(s.failed, name)
		}
	}
	for name, record := range own {
		if _, isKnown := s.failed[name]; isKnown || record.State != names.Gone {
			continue
		}
		if err := failureOf(v, registry, name); err != nil {
			goneAfter := record.Published()
			if s.checkedAt.After(goneAfter) {
				goneAfter = s.checkedAt
			}
			if s.failed == nil {
				s.failed = map[string]failure{}
			}
			s.failed[name] = failure{err, goneAfter.Add(names.Hold)}
		}
	}
	s.checkedAt = now
	if len(s.failed) == 0 {
		return nil
	}
	name := slices.Min(slices.Collect(maps.Keys(s.failed)))
	return errcode.Quoting(fmt.Errorf("the service %q has failed and will not restart: %s", name, vat.ReasonOf(s.failed[name].err)), s.failed[name].err)
}

// ownNames returns the names that the node itself has published.
func ownNames(v *vat.Vat, registry *names.Registry) map[string]names.Record {
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // so List doesn't wait for other members
	own := map[string]names.Record{}
	for _, record := range registry.List(ctx) {
		if record.Holder == v.ID() && record.Publisher == v.ID() {
			own[record.Name] = record
		}
	}
	return own
}

// failureOf returns the error of the object with a name, if it is an actor of v whose supervisor has given up.
func failureOf(v *vat.Vat, registry *names.Registry, name string) error {
	object, found := registry.Held(name)
	defer object.Release()
	if !found || vat.HostOf(v, object) != v.ID() {
		return nil
	}
	err := Answers(context.Background(), object)
	if _, hasGivenUp := vat.DetailOf(err, errcode.GaveUpID); !hasGivenUp {
		return nil
	}
	return err
}
