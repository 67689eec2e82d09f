package syncutil

import (
	"context"
	"iter"
	"time"
)

// An Attempt is what one attempt has returned.
type Attempt[T any] struct {
	Index int // of the attempt
	Value T
	Err   error
}

// Attempts tries up to n ways to the same result, such as the addresses of a peer, and yields the results as they come.
// The next attempt begins after a result, or beside the others
// when no result has come for pause. None begins while the loop runs its body, or after ctx has ended. When the loop ends, Attempts cancels
// the other attempts, waits for them, and drops what they return.
func Attempts[T any](ctx context.Context, n int, pause time.Duration, try func(ctx context.Context, i int) (T, error), drop func(T)) iter.Seq[Attempt[T]] {
	return func(yield func(Attempt[T]) bool) {
		ctx, cancel := context.WithCancel(ctx)
		results := make(chan Attempt[T])
		next, running := 0, 0
		begin := func() {
			r := Attempt[T]{Index: next}
			next, running = next+1, running+1
			go func() {
				r.Value, r.Err = try(ctx, r.Index)
				results <- r
			}()
		}
		defer func() {
			cancel()
			for ; running > 0; running-- {
				if late := <-results; late.Err == nil {
					drop(late.Value)
				}
			}
		}()
		for begin(); running > 0; {
			var silence <-chan time.Time
			if next < n {
				silence = time.After(pause)
			}
			select {
			case r := <-results:
				running--
				if !yield(r) {
					return
				}
				if next < n && ctx.Err() == nil {
					begin()
				}
			case <-silence:
				begin()
			}
		}
	}
}
