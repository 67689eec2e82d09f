package mailbox

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// An Awaiter blocks until ready is closed, or returns why it has given up.
type Awaiter func(ready <-chan struct{}) error

// This is the fallback for cycles that nobody can see, such as those through a mutex or a channel.
const stallLimit = 10 * time.Second // how long a method or Actor.Do waits for room while the receiver makes no progress; beyond: overloaded

// ErrStalled is wrapped by the error of a sender that has reached the stall limit.
var ErrStalled = errors.New("the receiver has taken no one-way message")

// The pause between two looks at a wait doubles from the first to the longest.
const (
	firstPause   = time.Millisecond
	longestPause = time.Second
)

// AwaitBriefly reports whether ready is closed before a wait is worth a closer look. Most are.
func AwaitBriefly(ctx context.Context, ready <-chan struct{}) bool {
	timer := time.NewTimer(firstPause)
	defer timer.Stop()
	select {
	case <-ready:
		return true
	case <-ctx.Done():
	case <-timer.C:
	}
	return false
}

// Patience says how one sender waits for room. Its functions run one at a time on another goroutine, and may block briefly.
// The zero value waits as long as the context allows.
type Patience struct {
	// HasAdvanced reports whether the receiver has made progress since the previous call, or since the wait began.
	HasAdvanced func(waited time.Duration) bool
	// Look is told for how long the receiver has made no progress, which may be 0. An error ends the wait. Look may be nil.
	Look func(idle time.Duration) error
	// Wake ends the pause before the next look. It may be nil.
	Wake <-chan struct{}
	// MayStall is true for a sender that the receiver may be waiting for. The stall limit applies to it.
	MayStall bool
}

// Await is an Awaiter that also fails with the error of ctx, that of Look, or ErrStalled.
func (p Patience) Await(ctx context.Context, ready <-chan struct{}) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	over, failed := make(chan struct{}), make(chan error, 1)
	defer close(over)
	if p.HasAdvanced != nil {
		go func() { failed <- p.watch(over) }()
	}
	select {
	case <-ready:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case err := <-failed:
		return err
	}
}

// watch is the stall rule.
func (p Patience) watch(over <-chan struct{}) error {
	began := time.Now()
	advancedAt := began.Add(-firstPause)
	timer := time.NewTimer(firstPause)
	defer timer.Stop()
	for pause := firstPause; ; {
		now := time.Now()
		if p.HasAdvanced(now.Sub(began)) {
			advancedAt = now
		}
		idle := now.Sub(advancedAt)
		if p.Look != nil {
			if err := p.Look(idle); err != nil {
				return err
			}
		}
		if p.MayStall && idle >= stallLimit {
			// Looks at a silent node take seconds, so this can be later than the limit.
			return fmt.Errorf("%w for %v", ErrStalled, time.Since(advancedAt).Round(time.Second))
		}
		timer.Reset(pause)
		select {
		case <-over:
			return nil
		case <-p.Wake:
		case <-timer.C:
			pause = min(2*pause, longestPause)
		}
	}
}
