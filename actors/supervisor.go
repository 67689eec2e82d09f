package actors

import (
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3/exc"
	"github.com/asynkron/protoactor-go/actor"
)

// A Supervisor restarts hosts as their policies say, and stops any other child that fails.
type Supervisor struct {
	others actor.SupervisorStrategy // for children that are no hosts
	system *actor.ActorSystem
	logger *slog.Logger
	props  *actor.Props // shared by the actors of all hosts

	mu    sync.Mutex // guards what follows
	hosts map[*Host]struct{}
}

// NewSupervisor returns a supervisor without hosts. For other children that fail, it calls failed in the turn of the
// supervisor.
func NewSupervisor(system *actor.ActorSystem, logger *slog.Logger, failed func(child *actor.PID, reason any)) *Supervisor {
	return &Supervisor{
		others: StopOnFailure(failed), system: system, logger: logger,
		props: actor.PropsFromFunc(receive, Inline()), hosts: map[*Host]struct{}{},
	}
}

// Spawn makes a host, whose actor is a child of parent: see SpawnBelow. s must be the supervisor of parent. The caller must
// call Begin.
func (s *Supervisor) Spawn(parent *actor.PID, cfg HostConfig) (*Host, error) {
	settings, err := newSettings(cfg.Policy, cfg.Admission)
	if err != nil {
		return nil, err
	}
	pid, err := SpawnBelow(s.system, parent, cfg.Name, s.props)
	if err != nil {
		return nil, err
	}
	h := &Host{supervisor: s, pid: pid, produce: cfg.Produce, settings: settings, owner: cfg.Owner, ready: make(chan struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hosts[h] = struct{}{}
	return h, nil
}

// End does nothing.
//
// Deprecated: A Supervisor keeps no goroutines.
func (s *Supervisor) End() {}

// remove forgets a host that has ended.
func (s *Supervisor) remove(h *Host) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.hosts, h)
}

// Hosts returns the hosts that have not ended, in any order.
func (s *Supervisor) Hosts() []*Host {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Keys(s.hosts))
}

// HandleFailure implements actor.SupervisorStrategy.
func (s *Supervisor) HandleFailure(system *actor.ActorSystem, parent actor.Supervisor, child *actor.PID,
	statistics *actor.RestartStatistics, reason, message any) {
	m, isHost := message.(*instanceNeeded)
	if !isHost {
		s.others.HandleFailure(system, parent, child, statistics, reason, message)
		return
	}
	wait, err := m.h.spendRestart(reason, time.Now())
	if err != nil {
		m.h.End(err)
		parent.StopChildren(child)
		return
	}
	// On another goroutine, because Produce may spawn other objects, which takes a turn of the supervisor.
	time.AfterFunc(wait, func() {
		parent.RestartChildren(child)
		m.h.needInstance(nil)
	})
}

// spendRestart counts a restart after a failure, and returns the pause before it. If the policy allows no restart, the error says why the
// object has to end.
func (h *Host) spendRestart(reason any, now time.Time) (wait time.Duration, err error) {
	policy := &h.settings.policy
	h.mu.Lock()
	if h.restarts == nil {
		h.restarts = &budget{policy: policy}
	}
	wait, ok := h.restarts.spend(now)
	spent := len(h.restarts.times)
	h.mu.Unlock()
	if ok {
		return wait, nil
	}
	text := fmt.Sprintf("%s has stopped: %v", h.Name(), reason)
	if policy.On == Restart {
		text = fmt.Sprintf("%s has stopped: %d restarts within %v, and again: %v", h.Name(), spent, policy.Within, reason)
	}
	err = exc.New(exc.Failed, "", text)
	if policy.On == Escalate && h.owner != nil {
		h.owner.Escalated(err)
	}
	return 0, err
}
