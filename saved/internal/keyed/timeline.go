package keyed

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/lifecycle/dormant"
	"github.com/vatwork/vatwork/internal/osutil/machine"
	"github.com/vatwork/vatwork/saved/internal/commit"
	"github.com/vatwork/vatwork/saved/internal/storage"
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
	w.Ended = append(w.Ended, func(err error) { timeline.Committed(object, changes, err) })
}

func (r *record) describe(u *update, next schedule) string {
	var changes []string
	if u.recipe != nil {
		changes = append(changes, r.kind.Describe(u.recipe))
	}
	for _, e := range u.entries {
		switch key, isOwn := strings.CutPrefix(e.Key, ownEntries+r.id); {
		case isOwn && len(e.Value) == 0:
			changes = append(changes, fmt.Sprintf("no entry %q", key))
		case isOwn:
			changes = append(changes, fmt.Sprintf("entry %q = %.40q", key, e.Value))
		case e.Key == storage.Objects+r.id && u.recipe == nil:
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
