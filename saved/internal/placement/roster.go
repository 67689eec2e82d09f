package placement

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/vatwork/vatwork/saved/database"
)

// This file tells which nodes share the store, for package rivals.

// A roster is the list of a store's members, as the renewals return it. Manager.mu guards it.
type roster struct {
	members []string // empty after a lapse
	lapses  uint64
	next    chan struct{} // closed after the next renewal that begins; nil while nobody waits
}

var errNoRoster = errors.New("the node can't read the members of its store")

// renew is Member.Renew, and updates the roster.
func (m *Manager[S]) renew(ctx context.Context, p database.Presence) (database.Ownership, error) {
	m.mu.Lock()
	awaited := m.roster.next
	m.roster.next = nil
	m.mu.Unlock()
	o, err := m.Member.Renew(ctx, p)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.roster.members = o.Members
	if err != nil || !slices.Contains(o.Members, m.Node) {
		m.roster.members = nil
		m.roster.lapses++
	}
	if awaited != nil {
		close(awaited)
	}
	return o, err
}

// Members returns the store's members at the last renewal. It returns none if that has failed, or the database doesn't list them.
func (m *Manager[S]) Members() []string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.roster.members
}

// Lapses counts the renewals that have failed, or have found that this node was no longer a member.
func (m *Manager[S]) Lapses() uint64 {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.roster.lapses
}

// ReadMembers is like Members, but waits for a renewal that begins after the call. It fails instead of returning none.
func (m *Manager[S]) ReadMembers(ctx context.Context) ([]string, error) {
	m.mu.Lock()
	if m.roster.next == nil {
		m.roster.next = make(chan struct{})
	}
	renewed, isUseless := m.roster.next, len(m.roster.members) == 0
	m.mu.Unlock()
	if isUseless {
		return nil, errNoRoster
	}
	m.RebalanceSoon()
	select {
	case <-renewed:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if members := m.Members(); len(members) > 0 {
		return members, nil
	}
	return nil, errNoRoster
}

// WhileJoining renews the membership of a node that has no Manager yet, while f runs. It returns true if f does, and the node
// has been a member throughout.
func WhileJoining(ctx context.Context, member database.Membership, node string, f func() bool) bool {
	renew := func() bool {
		o, err := member.Renew(ctx, database.Presence{WantsNone: true})
		return err == nil && slices.Contains(o.Members, node)
	}
	result := make(chan bool)
	go func() { result <- f() }()
	for hasStayed := true; ; {
		select {
		case isTrue := <-result:
			return isTrue && hasStayed && renew()
		case <-time.After(member.Interval()):
			hasStayed = renew() && hasStayed
		}
	}
}
