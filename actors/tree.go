package actors

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/asynkron/protoactor-go/actor"
)

// A family is a list of siblings, linked by Host.older and Host.newer. protoactor's own set of children loses their
// order. Supervisor.mu guards it.
type family struct {
	newest     *Host
	restarting chan struct{} // a lock for restarts that involve several siblings; nil before the first one
}

const maxDepth = 64 // levels of a supervision tree; beyond: spawning fails

// Spawn makes a top-level actor below parent, whose supervisor must be s. The caller must call Begin or Start.
func (s *Supervisor) Spawn(parent *actor.PID, cfg HostConfig) (*Host, error) {
	h, err := s.newHost(&cfg, &defaultSettings)
	if err != nil {
		return nil, err
	}
	// The parent's Context.SpawnNamed would also add the actor to a set that never shrinks, and a vat may have had millions.
	id := parent.Id + "/" + cfg.Name
	return s.add(h, id, func() error {
		return s.register(h, &s.top, func() (*actor.PID, error) {
			return actor.DefaultSpawner(s.system, id, s.props, spawner{self: parent})
		})
	})
}

// A spawner is all that protoactor's default spawner needs of a parent.
type spawner struct {
	actor.SpawnerContext
	self *actor.PID
}

func (s spawner) Self() *actor.PID { return s.self }

// Spawn makes a child that stops with the scope. The caller must call Begin or Start.
func (s *Scope) Spawn(cfg HostConfig) (*Host, error) {
	parent, depth := s.Host(), 1
	for p := parent; p != nil; p = p.Parent() {
		depth++
	}
	if depth > maxDepth {
		return nil, fmt.Errorf("a supervision tree can have %d levels", maxDepth)
	}
	h, err := parent.supervisor.newHost(&cfg, parent.settings)
	if err != nil {
		return nil, err
	}
	h.parent = s
	return parent.supervisor.add(h, parent.pid.Id+"/"+cfg.Name, func() (err error) {
		parent.withActor(func(ctx actor.Context) {
			err = parent.supervisor.register(h, &s.children, func() (*actor.PID, error) {
				if cause := s.endCause(); cause != nil {
					return nil, s.endedError(cause)
				}
				return ctx.SpawnNamed(parent.supervisor.props, cfg.Name)
			})
		})
		if h.pid == nil && err == nil { // The parent has terminated.
			return s.endedError(parent.Err())
		}
		return err
	})
}

func (s *Supervisor) newHost(cfg *HostConfig, inherited *settings) (*Host, error) {
	settings, err := newSettings(cfg, inherited)
	h := &Host{supervisor: s, produce: cfg.Produce, settings: settings, owner: cfg.Owner}
	h.process.host, h.isPermanent, h.cancelsOnFailure = h, cfg.IsPermanent, cfg.CancelsOnFailure
	return h, err
}

// add calls try, which registers h under id. If an actor that is stopping has the id, add waits for it: its callers
// learn of the stop at once, and may want to replace it.
func (s *Supervisor) add(h *Host, id string, try func() error) (*Host, error) {
	err := try()
	if errors.Is(err, actor.ErrNameExists) {
		if other := s.lookup(id); other != nil && other.Err() != nil {
			<-other.Broken()
		}
		err = try()
	}
	if errors.Is(err, actor.ErrNameExists) {
		err = fmt.Errorf("another actor has that name (%w)", err)
	}
	if err != nil {
		return nil, err
	}
	return h, nil
}

// register calls spawn, which spawns an actor from s.props, and makes h the host of that actor and the newest of f.
func (s *Supervisor) register(h *Host, f *family, spawn func() (*actor.PID, error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed != nil {
		return s.closed
	}
	s.spawning = h
	pid, err := spawn()
	s.spawning = nil
	if err != nil {
		return err
	}
	h.pid = pid
	if h.older = f.newest; h.older != nil {
		h.older.newer = h
	}
	f.newest = h
	s.count++
	return nil
}

// remove takes a stopped actor out of the tree.
func (s *Supervisor) remove(h *Host) {
	f := &s.top
	if h.parent != nil {
		f = &h.parent.children
	}
	s.mu.Lock()
	if h.older != nil {
		h.older.newer = h.newer
	}
	if h.newer != nil {
		h.newer.older = h.older
	} else {
		f.newest = h.older
	}
	h.older, h.newer = nil, nil
	s.count--
	whenEmpty := s.takeWhenEmptyLocked()
	s.mu.Unlock()
	if whenEmpty != nil {
		whenEmpty()
	}
}

func (s *Supervisor) takeWhenEmptyLocked() (f func()) {
	if s.count == 0 {
		f, s.whenEmpty = s.whenEmpty, nil
	}
	return f
}

func (s *Supervisor) newest(f *family) *Host {
	s.mu.Lock()
	defer s.mu.Unlock()
	return f.newest
}

// list returns the members of f, oldest first.
func (s *Supervisor) list(f *family) (all []*Host) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for h := f.newest; h != nil; h = h.older {
		all = append(all, h)
	}
	slices.Reverse(all)
	return all
}

// TopLevel returns the actors that have no parent but the vat, oldest first.
func (s *Supervisor) TopLevel() []*Host { return s.list(&s.top) }

// Hosts returns all actors that have not stopped. Parents come before their children.
func (s *Supervisor) Hosts() []*Host {
	all := s.TopLevel()
	for i := 0; i < len(all); i++ {
		all = append(all, all[i].Children()...)
	}
	return all
}

// Count returns the number of actors that have not stopped.
func (s *Supervisor) Count() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.count
}

// Lookup returns the actor with this [Host.Name] below root, or nil.
func (s *Supervisor) Lookup(root *actor.PID, name string) *Host {
	if !strings.HasPrefix(name, "object/") { // Other actors would not understand a lookup.
		return nil
	}
	return s.lookup(root.Id + "/" + name)
}

func (s *Supervisor) lookup(id string) *Host {
	var m lookup
	if p, ok := s.system.ProcessRegistry.GetLocal(id); ok {
		s.mu.Lock() // The actor may be half registered until then.
		defer s.mu.Unlock()
		p.SendSystemMessage(nil, &m)
	}
	return m.host
}

// Close stops all actors with err, and refuses new ones. Top-level actors are independent, so they stop at the same
// time. Close does not wait: it calls done when the last actor has stopped. It may be called repeatedly.
func (s *Supervisor) Close(err error, done func()) {
	s.mu.Lock()
	s.closed = err
	earlier := s.whenEmpty
	s.whenEmpty = func() {
		if earlier != nil {
			earlier()
		}
		done()
	}
	whenEmpty := s.takeWhenEmptyLocked()
	s.mu.Unlock()
	if whenEmpty != nil {
		whenEmpty()
	}
	for _, h := range slices.Backward(s.TopLevel()) {
		h.stop(err, false)
	}
}
