package driver

//lint:file-ignore SA1019 These names are deprecated only for other modules.

import (
	"context"
	"sync"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// shutdowns counts the Shutdown methods of plain objects that run, and the releases that may lead to one.
type shutdowns struct {
	mu   sync.Mutex
	n    int
	idle chan struct{} // closed when n is 0; nil unless somebody waits
}

func (s *shutdowns) begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.n++
}

func (s *shutdowns) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.n--; s.n == 0 && s.idle != nil {
		close(s.idle)
		s.idle = nil
	}
}

// AfterReleasing is like After, for a task that may lead to a Shutdown method. AwaitShutdowns waits for it.
func (e *Driver) AfterReleasing(release func()) {
	e.shutdowns.begin()
	e.After(turns.Func(func() {
		defer e.shutdowns.end()
		release()
	}))
}

// GoShutdown runs the Shutdown method of a plain object on another goroutine.
func (e *Driver) GoShutdown(object string, shutdown func()) {
	e.shutdowns.begin()
	e.Runners.Go(func() {
		defer e.shutdowns.end()
		actors.RunShutdown(e.Logger, object, shutdown)
	})
}

// AwaitShutdowns waits for the Shutdown methods of the plain objects that were released so far.
func (e *Driver) AwaitShutdowns(ctx context.Context) error {
	e.Loop.Run(func() {}) // handles the releases
	e.Loop.Run(func() {}) // comes after the work of that turn was collected
	s := &e.shutdowns
	s.mu.Lock()
	if s.n > 0 && s.idle == nil {
		s.idle = make(chan struct{})
	}
	idle := s.idle
	s.mu.Unlock()
	if idle == nil {
		return nil
	}
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
