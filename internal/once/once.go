package once

import "sync"

// Value returns a function that calls f once, and returns its result to all callers. If f panics, they all panic.
func Value[T any](f func() T) func() T {
	c := &call[T]{f: f}
	c.ended.L = &c.mu
	return c.get
}

type call[T any] struct {
	mu     sync.Mutex // guards f and isDone
	ended  sync.Cond
	f      func() T // nil once it has begun
	isDone bool

	result      T
	hasReturned bool
	panicked    any
}

func (c *call[T]) get() T {
	if f := c.claim(); f != nil {
		c.run(f)
	}
	if !c.hasReturned {
		panic(c.panicked)
	}
	return c.result
}

// claim returns the function to the first caller. Others get nil when it has ended.
func (c *call[T]) claim() (f func() T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f, c.f = c.f, nil
	for f == nil && !c.isDone {
		c.ended.Wait()
	}
	return f
}

func (c *call[T]) run(f func() T) {
	defer func() {
		c.panicked = recover()
		c.mu.Lock()
		defer c.mu.Unlock()
		c.isDone = true
		c.ended.Broadcast()
		if c.panicked != nil {
			panic(c.panicked) // here, so that the trace shows f
		}
	}()
	c.result = f()
	c.hasReturned = true
}
