package syncutil

import (
	"context"
	"sync"
)

// A Count counts running work, and lets its owner wait until there is none. The owner guards it with its own mutex.
// Unlike with a sync.WaitGroup, work may begin at any time, and a wait can be abandoned.
type Count struct {
	n    int32
	idle chan struct{} // closed when n reaches 0; nil unless somebody waits
}

func (c *Count) Begin() { c.n++ }

func (c *Count) End() {
	c.n--
	if c.n == 0 && c.idle != nil {
		close(c.idle)
		c.idle = nil
	}
}

// Len returns the count.
func (c *Count) Len() int32 { return c.n }

// Idle returns a channel that is closed when the count reaches 0, or nil if it is 0 already.
func (c *Count) Idle() <-chan struct{} {
	if c.n > 0 && c.idle == nil {
		c.idle = make(chan struct{})
	}
	return c.idle
}

// A Counter is a Count with a mutex.
type Counter struct {
	mu    sync.Mutex
	count Count
}

func (c *Counter) Begin() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count.Begin()
}

func (c *Counter) End() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.count.End()
}

// IsBusy reports whether something runs.
func (c *Counter) IsBusy() bool { return c.idle() != nil }

// AwaitIdle waits for a moment in which nothing runs. It returns false if ctx is done first.
func (c *Counter) AwaitIdle(ctx context.Context) bool {
	idle := c.idle()
	if idle == nil {
		return true
	}
	select {
	case <-idle:
		return true
	case <-ctx.Done():
		return false
	}
}

func (c *Counter) idle() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.count.Idle()
}
