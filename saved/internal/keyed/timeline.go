package keyed

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/core/dormant"
	"github.com/vatwork/vatwork/saved/internal/commit"
)

// path returns the name of the object's actor.
func (r *record) path() string { return dormant.Path(r.kind.Name + "/" + r.key) }

// noteActivation puts the state that an activation has read on the timeline of a simulation.
func (r *record) noteActivation(recipe []byte) {
	if timeline := machine.TimelineOf(r.slot.service.vat.Logger()); timeline != nil {
		timeline.Activated(r.path(), r.kind.Describe(recipe))
	}
}

// noteCommit puts the outcome of w on the timeline of a simulation. next is the object's schedule after w.
func (r *record) noteCommit(w *commit.Write, u *update, next schedule) {
	timeline := machine.TimelineOf(r.slot.service.vat.Logger())
	if timeline == nil || r.kind == nil { // slot.wake also postpones the reminders of objects that the node can't host.
		return
	}
	object, changes := r.path(), r.describe(u, next)
	failures := map[string]*machine.Failure{}
	for _, change := range u.reminders {
		name := fmt.Sprintf("%q of %s", cmp.Or(change.name, "Wake"), r.address())
		failures[r.id+change.name] = nil
		if rem := next[change.name]; rem.attempts > 0 {
			failures[r.id+change.name] = &machine.Failure{
				Kind: "reminder of the kind " + r.kind.Name, Name: name, Attempts: int(rem.attempts), Err: r.slot.service.failures.last(rem),
			}
		}
	}
	w.Ended = append(w.Ended, func(err error) {
		timeline.Committed(object, changes, err)
		for reminder, failure := range failures {
			if err == nil || failure == nil { // In doubt, a reminder isn't blamed.
				timeline.Rescheduled(reminder, failure)
			}
		}
	})
}

// showMessages lets the timeline of a simulation ask for failing messages, while the service runs.
func (s *Service) showMessages() {
	if timeline := machine.TimelineOf(s.vat.Logger()); timeline != nil {
		context.AfterFunc(s.running, timeline.WatchMessages(s.courier.Failing))
	}
}

func (r *record) describe(u *update, next schedule) string {
	var changes []string
	if u.recipe != nil {
		changes = append(changes, r.kind.Describe(u.recipe))
	}
	for _, e := range u.entries {
		switch key, isOwn := strings.CutPrefix(e.Key, diskkey.OwnEntries+r.id); {
		case isOwn:
			changes = append(changes, r.describeEntry(key, e.Value))
		case e.Key == diskkey.Objects+r.id && u.recipe == nil:
			changes = append(changes, "its removal")
		}
	}
	const most = 8
	if len(changes) > most {
		changes = append(changes[:most], fmt.Sprintf("%d more entries", len(changes)-most))
	}
	for _, change := range u.reminders {
		name := cmp.Or(change.name, "Wake")
		if set, ok := next[change.name]; ok {
			changes = append(changes, fmt.Sprintf("reminder %q in %v", name, set.at.Sub(r.slot.service.clock.Now()).Round(time.Millisecond)))
		} else {
			changes = append(changes, fmt.Sprintf("no reminder %q", name))
		}
	}
	if len(u.events) > 0 {
		changes = append(changes, fmt.Sprintf("events: %d", len(u.events)))
	}
	for _, m := range u.messages[:min(len(u.messages), most)] {
		changes = append(changes, "a message to "+dormant.Path(m.To.String()))
	}
	if len(u.messages) > most {
		changes = append(changes, fmt.Sprintf("%d more messages", len(u.messages)-most))
	}
	if u.delivery != nil {
		changes = append(changes, "the receipt of a message")
	}
	return cmp.Or(strings.Join(changes, ", "), "only the outcome of a call")
}

func (r *record) describeEntry(key string, value []byte) string {
	name, parts, isInCollection := indexapi.ParseEntry(key)
	for _, c := range r.kind.Collections {
		switch {
		case !isInCollection || c.Name != name:
		case value == nil:
			return fmt.Sprintf("no %s%v", name, parts)
		default:
			return fmt.Sprintf("%s%v = %s", name, parts, c.Describe(value))
		}
	}
	if len(value) == 0 {
		return fmt.Sprintf("no entry %q", key)
	}
	return fmt.Sprintf("entry %q = %.40q", key, value)
}
