package activation

import (
	"context"
	"hash/maphash"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/vat"
)

// A call that a running reminder makes on its own object counts as part of that run. Any reference may lead to the object, so all
// of the reminder's calls carry a mark in their metadata. Only its own object recognizes the mark, and passes it on.

var markSeed = maphash.MakeSeed()

// markOf returns the mark for all attempts of a reminder. It is a hash, so that other receivers learn nothing about the object.
func (o *Object) markOf(rem Reminder) string {
	type run struct {
		object, name string
		due          int64
	}
	return strconv.FormatUint(maphash.Comparable(markSeed, run{o.host.Name(), rem.Name, rem.Due.UnixNano()}), 36)
}

// IsMarkOf reports whether mark, a result of CallerMark, is that of one of the object's reminders.
func (o *Object) IsMarkOf(mark string, rem Reminder) bool { return mark != "" && mark == o.markOf(rem) }

// CallerMark returns the mark of the call whose method runs with ctx, or "". It ignores marks that other vats send back.
func (o *Object) CallerMark(ctx context.Context) string {
	mark, _ := ctx.Value(capability.ReminderMarkKey{}).(string)
	if mark == "" {
		return ""
	}
	if caller := vat.Caller(ctx); caller.IsProxy || caller.ID != o.vat.ID() {
		return ""
	}
	return mark
}

// An attempt is one call of a reminder's method.
type attempt struct {
	mark   string
	isOver atomic.Bool
}

// attempts lists an activation's running reminders.
type attempts struct {
	mu      sync.Mutex
	running []*attempt
}

// beginAttempt returns the context for a reminder's method. Call end when that has returned.
func (a *Activation) beginAttempt(ctx context.Context, rem Reminder) (_ context.Context, end func()) {
	x, all := &attempt{mark: a.Object.markOf(rem)}, &a.attempts
	all.mu.Lock()
	defer all.mu.Unlock()
	all.running = append(all.running, x)
	return x.markCalls(context.WithValue(ctx, reminderKey{}, &rem)), func() {
		x.isOver.Store(true)
		all.mu.Lock()
		defer all.mu.Unlock()
		all.running = slices.DeleteFunc(all.running, func(other *attempt) bool { return other == x })
	}
}

// inheritMark returns the context for a method. If a running reminder of the object has called it, its own calls are marked, too.
func (a *Activation) inheritMark(ctx context.Context) context.Context {
	a.attempts.mu.Lock()
	running := slices.Clone(a.attempts.running)
	a.attempts.mu.Unlock()
	if len(running) == 0 {
		return ctx
	}
	mark := a.Object.CallerMark(ctx)
	for _, x := range running {
		if x.mark == mark {
			return x.markCalls(ctx)
		}
	}
	return ctx
}

// markCalls returns a context whose calls are marked until the attempt is over. A goroutine may keep it for longer.
func (x *attempt) markCalls(ctx context.Context) context.Context {
	return &markingContext{Context: ctx, marked: vat.WithMetadata(ctx, capability.ReminderHeader, x.mark), attempt: x}
}

type markingContext struct {
	context.Context
	marked  context.Context
	attempt *attempt
}

func (c *markingContext) Value(key any) any {
	if c.attempt.isOver.Load() {
		return c.Context.Value(key)
	}
	return c.marked.Value(key)
}
