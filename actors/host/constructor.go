package host

import (
	"context"

	"github.com/vatwork/vatwork/actors"

	"github.com/vatwork/vatwork/internal/base/goroutine"
)

// ConstructorKey is the context key of a *Scope whose constructor is running.
type ConstructorKey struct{}

// A Construction describes a goroutine that runs a constructor, and what has to wait for it.
type Construction struct {
	hosts []*Host // the actor, and then the ancestors whose constructors are spawning it
}

// ConstructionOf returns nil unless ctx belongs to a constructor, and the caller is that constructor itself. Goroutines
// that it has started share its context, but may wait for the actor.
func ConstructionOf(ctx context.Context) *Construction {
	s, _ := ctx.Value(ConstructorKey{}).(*Scope)
	if s == nil {
		return nil
	}
	var c Construction
	for g := goroutine.Current(); s != nil && s.isConstructing() && s.instance.constructor.Load() == uintptr(g); s = s.Host().parent {
		c.hosts = append(c.hosts, s.Host())
	}
	if len(c.hosts) == 0 {
		return nil
	}
	return &c
}

// Blocks reports whether h can't serve before the constructor has returned.
func (c *Construction) Blocks(h *Host) bool {
	for _, own := range c.hosts {
		if own == h {
			return true
		}
	}
	// Siblings that restart together start one at a time.
	last := c.hosts[len(c.hosts)-1]
	return h.parent == last.parent && last.strategy() != actors.OneForOne && last.History().Restarts > 0 && h.stateNow() == restarting
}

// Spawner returns the actor whose method may be waiting for the constructor, or nil.
func (c *Construction) Spawner() *Host { return c.hosts[len(c.hosts)-1].Parent() }

// isConstructing reports whether Config.Produce is making the scope's instance.
func (s *Scope) isConstructing() bool {
	h := s.Host()
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.instance == s.instance && h.state == starting
}

// IsStarting reports whether the scope's constructor runs.
func (s *Scope) IsStarting() bool { return s.isConstructing() }
