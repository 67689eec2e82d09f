package engine

import (
	"context"
	"slices"

	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// Resolve waits until r leads to a known object. If it never will, Resolve returns the reason. r may be null.
func (r *Ref) Resolve(ctx context.Context) error {
	switch {
	case r == nil:
		return ErrNull
	case r.err != nil:
		return r.err
	}
	if d := r.promisedBy.Load(); d != nil {
		select {
		case <-d.resolved:
		case <-ctx.Done():
			return fault.CallerError(ctx)
		}
	}
	if r.object() != nil && !r.isReleased() {
		return nil
	}
	e, w := r.engineFor(ctx), &waiter{of: r, done: make(chan error, 1)}
	r.enterLoop()
	e.Loop.Do(turns.Func(w.check))
	select {
	case err := <-w.done:
		return err
	case <-ctx.Done():
		e.Loop.Do(turns.Func(func() {
			if w.promise != nil {
				w.promise.Unwatch(w)
				w.end()
			}
		}))
		return fault.CallerError(ctx)
	}
}

// A waiter waits until a promise resolves.
type waiter struct {
	of      *Ref
	promise *graph.Reference // nil unless w waits; belongs to the loop
	done    chan error
}

// Moved implements graph.Watcher.
func (w *waiter) Moved(*graph.Reference) { w.check() }

// check ends w if the destination is known, or waits for its next change.
func (w *waiter) check() {
	to := session.Behind(w.of.destination(), nil)
	graph.PickUpEagerly(to)
	end := graph.End(to)
	if r, ok := end.(*graph.Reference); ok && r.State() != graph.AtContact {
		if w.promise == nil {
			w.of.waiters = append(w.of.waiters, w)
		}
		w.promise = r
		r.Watch(w)
		return
	}
	w.end()
	var err error
	if b, ok := end.(*graph.Broken); ok {
		err = fault.ErrorOf(b.Err)
	}
	w.done <- err
}

func (w *waiter) end() {
	w.promise = nil
	w.of.waiters = slices.DeleteFunc(w.of.waiters, func(x *waiter) bool { return x == w })
}
