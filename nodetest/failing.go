package nodetest

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
)

// Messages and reminders are retried forever, so no caller sees their errors. A simulation names those that are still failing
// when it ends.

func (w witness) Rescheduled(reminder string, failure *machine.Failure) {
	w.history.mu.Lock()
	defer w.history.mu.Unlock()
	if failure == nil {
		delete(w.history.reminders, reminder)
		return
	}
	failure.Err = cmp.Or(failure.Err, w.history.reminders[reminder].Err) // A node forgets it when the object moves.
	w.history.reminders[reminder] = *failure
}

func (w witness) WatchMessages(failing func() []machine.Failure) (end func()) {
	w.history.mu.Lock()
	defer w.history.mu.Unlock()
	w.history.outboxes[w.machine] = failing
	return func() {
		w.history.mu.Lock()
		defer w.history.mu.Unlock()
		delete(w.history.outboxes, w.machine)
	}
}

// failing returns a line for each kind of message or reminder that is failing now.
func (h *history) failing() (lines []string) {
	h.mu.Lock()
	all, outboxes := slices.Collect(maps.Values(h.reminders)), maps.Clone(h.outboxes)
	h.mu.Unlock()
	for m, failing := range outboxes {
		if !m.HasCrashed() {
			all = append(all, failing()...)
		}
	}
	slices.SortFunc(all, func(a, b machine.Failure) int {
		return cmp.Or(strings.Compare(a.Kind, b.Kind), cmp.Compare(b.Attempts, a.Attempts), strings.Compare(a.Name, b.Name))
	})
	for len(all) > 0 {
		first, count := all[0], 0
		for ; len(all) > 0 && all[0].Kind == first.Kind; all = all[1:] {
			count++
		}
		lines = append(lines, fmt.Sprintf("%d x %s: %.200s (failures: %d): %.300s", count, first.Kind, first.Name, first.Attempts, first.Err))
	}
	return lines
}
