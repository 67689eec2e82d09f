package propsactor

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/actor"
)

// A Node describes a member and its descendants, for vat.Vat.Tree.
type Node struct {
	ID       string // the path below the vat
	State    string // serving, restarting or stopping
	Children []*Node

	// These are zero for the actor itself, whose host has its history.
	Restarts    int
	LastFailure string
	FailedAt    time.Time
}

// Tree describes the actor and its descendants. It returns nil if there is no actor yet, or no more.
func (a *Actor) Tree() *Node {
	if top := a.top.Load(); top != nil {
		return top.Tree()
	}
	return nil
}

// Tree describes m and its descendants, ordered by ID. It returns nil if m has terminated.
func (m *Member) Tree() *Node {
	var all []*Node
	for _, other := range m.actor.members.Range {
		if other := other.(*Member); other.isRegistered() && (other == m || strings.HasPrefix(other.pid.Id, m.pid.Id+"/")) {
			all = append(all, other.node())
		}
	}
	slices.SortFunc(all, func(a, b *Node) int { return strings.Compare(a.ID, b.ID) })
	if len(all) == 0 || all[0].ID != m.path {
		return nil
	}
	// A member goes below its closest listed ancestor. A pool's proxy is no actor, and the pool can outlive its parent.
	byID := map[string]*Node{all[0].ID: all[0]}
	for _, n := range all[1:] {
		parent := n.ID
		for byID[parent] == nil {
			parent = parent[:strings.LastIndexByte(parent, '/')]
		}
		byID[parent].Children = append(byID[parent].Children, n)
		byID[n.ID] = n
	}
	return all[0]
}

func (m *Member) node() *Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := &Node{ID: m.path, State: "serving"}
	if !m.isTop {
		n.Restarts, n.LastFailure, n.FailedAt = m.restarts, m.lastFailure, m.failedAt
	}
	switch {
	case m.isStopping.Load():
		n.State = "stopping"
	case m.isSuspended.Load():
		n.State = "restarting"
	}
	return n
}

// name returns m's name in errors and events. The actor itself has that of its host.
func (m *Member) name() string { return cmp.Or(m.HostName(), m.path) }

// pathOf returns a member's path in the vat's tree. That of a named actor is below its host, too, although its ID isn't.
func (a *Actor) pathOf(pid *actor.PID) string {
	if a.cfg.ID == nil {
		return nameOf(pid)
	}
	return nameOf(a.cfg.Parent) + "/actor" + strings.TrimPrefix(pid.Id, *a.cfg.ID)
}

// nameOf returns the path of an actor whose ID is below the vat's.
func nameOf(pid *actor.PID) string {
	_, name, _ := strings.Cut(pid.Id, "/")
	return name
}

// HostName returns the name of m's host if m is the actor itself, and "" for a descendant.
func (m *Member) HostName() string {
	if !m.isTop {
		return ""
	}
	return nameOf(m.actor.cfg.Parent)
}

// StopOnRequest stops a descendant as its parent could, and waits until it has terminated.
func (m *Member) StopOnRequest(ctx context.Context) error {
	if err := m.checkOperable(); err != nil {
		return err
	}
	m.stop()
	select {
	case <-m.terminated:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%s is still stopping: %w", m.path, context.Cause(ctx))
	}
}

// RestartOnRequest restarts a descendant when it has handled its current message. It does not wait.
func (m *Member) RestartOnRequest() error {
	if err := m.checkOperable(); err != nil {
		return err
	}
	m.send(&actor.SuspendMailbox{}) // Otherwise the old instance would get messages while its children stop.
	m.restart()
	return nil
}

func (m *Member) checkOperable() error {
	if !m.isOperable.Load() {
		return fmt.Errorf("%s is part of a router, or still starting: only its program can stop or restart it", m.path)
	}
	return nil
}
