package syncutil

import "sync"

// OnceValue is like sync.OnceValue, for functions that wait. With sync.OnceValue, a second caller waits for a mutex,
// which stops the clock of a synctest bubble, so the first call would never end. If f panics, all callers panic.
func OnceValue[T any](f func() T) func() T {
	c := &onceCall[T]{f: f}
	c.ended.L = &c.mu
	return c.get
}

type onceCall[T any] struct {
	mu     sync.Mutex // guards f and isDone
	ended  sync.Cond
	f      func() T // nil once it has begun
	isDone bool

	result      T
	hasReturned bool
	panicked    any
}

func (c *onceCall[T]) get() T {
	if f := c.claim(); f != nil {
		c.run(f)
	}
	if !c.hasReturned {
		panic(c.panicked)
	}
	return c.result
}

// claim returns the function to the first caller. Others get nil when it has ended.
func (c *onceCall[T]) claim() (f func() T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f, c.f = c.f, nil
	for f == nil && !c.isDone {
		c.ended.Wait()
	}
	return f
}

func (c *onceCall[T]) run(f func() T) {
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
