package activation

import (
	"context"
	"hash/maphash"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat"
)

// A call that a running reminder makes on its own object counts as part of that run. Any reference may lead to the object, so all
// of the reminder's calls carry a mark in their metadata. Only its own object recognizes the mark, and passes it on. Any other
// object drops it, even in a tail call.

var markSeed = maphash.MakeSeed()

// markOf returns the mark for all attempts of a reminder. It consists of hashes, so that other receivers learn nothing about the object.
func (o *Object) markOf(rem Reminder) string {
	type run struct {
		object, name string
		due          int64
	}
	return o.signMark(strconv.FormatUint(maphash.Comparable(markSeed, run{o.host.Name(), rem.Name, rem.Due.UnixNano()}), 36))
}

// signMark appends a hash by which the object recognizes its mark, even when the attempt is over.
func (o *Object) signMark(run string) string {
	return run + "." + strconv.FormatUint(maphash.Comparable(markSeed, [2]string{o.host.Name(), run}), 36)
}

func (o *Object) isOwnMark(mark string) bool {
	run, _, isSigned := strings.Cut(mark, ".")
	return isSigned && mark == o.signMark(run)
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
// Its tail call keeps the mark even after the attempt, because it stands for the reminder's call.
func (a *Activation) inheritMark(ctx context.Context) context.Context {
	mark := a.Object.CallerMark(ctx)
	if !a.Object.isOwnMark(mark) {
		return ctx
	}
	ctx = context.WithValue(ctx, capability.OwnReminderMarkKey{}, true)
	a.attempts.mu.Lock()
	defer a.attempts.mu.Unlock()
	for _, x := range a.attempts.running {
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
