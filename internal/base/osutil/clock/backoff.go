package clock

import (
	"cmp"
	"context"
	"math/rand/v2"
	"time"
)

// A Backoff yields the pauses between attempts, which double from First to Max. Each pause is shortened by a random
// amount of up to half, so that those who fail together don't retry together. A copy continues on its own, so a package
// variable can serve as a template.
type Backoff struct {
	First, Max time.Duration
	IsExact    bool // no jitter, for durations that must not be shorter, such as timeouts

	next time.Duration // 0 means First
}

// Next returns the next pause.
func (b *Backoff) Next() time.Duration {
	d := cmp.Or(b.next, b.First)
	b.next = b.double(d)
	return b.vary(d)
}

// At returns pause number n, from 0, for callers that count their attempts. It doesn't advance b.
func (b Backoff) At(n int) time.Duration {
	d := b.First
	for ; n > 0 && d < b.Max; n-- {
		d = b.double(d)
	}
	return b.vary(min(d, b.Max))
}

func (b *Backoff) double(d time.Duration) time.Duration {
	if d > b.Max/2 { // 2*d could overflow.
		return b.Max
	}
	return 2 * d
}

func (b *Backoff) vary(d time.Duration) time.Duration {
	if b.IsExact {
		return d
	}
	return d - rand.N(d/2+1)
}

// Sleep waits for the next pause. It returns false if ctx is done first.
func (b *Backoff) Sleep(ctx context.Context) bool { return Sleep(ctx, b.Next()) }

// Reset starts again with First.
func (b *Backoff) Reset() { b.next = 0 }

// Idle skips ahead to Max.
func (b *Backoff) Idle() { b.next = b.Max }
