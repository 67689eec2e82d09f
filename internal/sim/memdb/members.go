package memdb

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/vatwork/vatwork/saved/database"
)

const renewEvery = slotTakeover / 5

// membership implements database.Membership and database.GroupWriter.
type membership struct {
	client *Client
	node   string
	lease  lease
	stride uint64 // see indexapi.Stride

	// Only Renew, Take and Close use these fields, and never their statements, which may outlive them.
	session  *session
	requests uint64
	held     [database.Slots]*held
	looked   time.Time // the last successful Renew
	watching time.Time // since then, no pause between two renewals was long

	mu      sync.Mutex
	renewed chan struct{} // closed and replaced by each renewal
}

// Join implements database.SlotDatabase.
func (c *Client) Join(ctx context.Context, node string) (database.Membership, error) {
	m := &membership{client: c, node: node, stride: 1, lease: lease{takeover: slotTakeover}, renewed: make(chan struct{})}
	if err := retry(ctx, storeTakeover, func() error { return m.enter(ctx) }); err != nil {
		return nil, err
	}
	return m, nil
}

// enter begins a new session. It wants no slots until its first renewal, because the statement may be late.
func (m *membership) enter(ctx context.Context) error {
	s, sent := m.client.server, time.Now()
	own := &session{node: m.node, presence: database.Presence{WantsNone: true}}
	err := m.client.exec(ctx, timeout, func() error {
		own.renewed = time.Now()
		s.members = append(s.members, own)
		return nil
	})
	if err == nil {
		m.session = own
		m.extend(sent)
	}
	return err
}

func (m *membership) extend(sent time.Time) {
	m.lease.extend(sent)
	m.mu.Lock()
	defer m.mu.Unlock()
	close(m.renewed)
	m.renewed = make(chan struct{})
}

func (m *membership) Interval() time.Duration { return renewEvery }

func (m *membership) Confirm(ctx context.Context) error {
	for {
		m.mu.Lock()
		renewed := m.renewed
		m.mu.Unlock()
		if m.lease.overFor() < 0 {
			return nil
		}
		select {
		case <-renewed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

var errRemoved = errors.New("simulated database: the other nodes have removed this one")

// ask runs f for the session, unless the session was removed or a later request has arrived.
func ask[T any](ctx context.Context, m *membership, f func(*session) T) (T, error) {
	m.requests++
	own, request := m.session, m.requests
	return send(ctx, m.client, statement[T]{timeout: slotTakeover, run: func() (none T, _ error) {
		switch {
		case !slices.Contains(m.client.server.members, own):
			return none, errRemoved
		case request < own.request:
			return none, errLate
		}
		own.request = request
		return f(own), nil
	}})
}

func (m *membership) Renew(ctx context.Context, p database.Presence) (database.Ownership, error) {
	var isKept [database.Slots]bool
	for i, h := range m.held {
		isKept[i] = h != nil && h.lost.Err() == nil
	}
	sent := time.Now()
	if sent.Sub(m.looked) > 2*renewEvery {
		m.watching = sent // While the database answers nobody, no member counts as silent.
	}
	s, watching := m.client.server, m.watching
	if p.WantsNone {
		p = database.Presence{WantsNone: true}
	}
	o, err := ask(ctx, m, func(own *session) database.Ownership {
		own.renewed, own.presence = time.Now(), p
		for i := range s.slots {
			if s.slots[i].holder == own && !isKept[i] {
				s.slots[i].holder = nil
			}
		}
		hasFreed, again := s.removeSilent(own, watching)
		o := s.ownership()
		o.HasFreed, o.Again = hasFreed, again
		return o
	})
	switch {
	case err == nil:
		m.looked = time.Now()
		m.extend(sent)
	case errors.Is(err, errRemoved):
		m.loseAll()
		return database.Ownership{Again: time.Millisecond}, m.enter(ctx)
	case m.lease.overFor() > slotTakeover:
		m.loseAll()
	}
	return o, err
}

func (m *membership) loseAll() {
	for i, h := range m.held {
		if m.held[i] = nil; h != nil {
			h.lose()
		}
	}
}

// removeSilent removes the members that own has not heard from since it began watching, and earlier sessions of its own node.
// If another member will be due before the next renewal, again is the time until then.
func (s *Server) removeSilent(own *session, watching time.Time) (hasRemoved bool, again time.Duration) {
	for _, other := range slices.Clone(s.members) {
		switch left := slotTakeover - min(time.Since(other.renewed), time.Since(watching)); {
		case other == own:
		case left <= 0 || other.node == own.node:
			s.remove(other)
			hasRemoved = true
		case left < cmp.Or(again, renewEvery):
			again = left
		}
	}
	return hasRemoved, again
}

func (s *Server) remove(member *session) {
	s.members = slices.DeleteFunc(s.members, func(other *session) bool { return other == member })
	for i := range s.slots {
		if s.slots[i].holder == member {
			s.slots[i].holder = nil
		}
	}
}

func (s *Server) ownership() database.Ownership {
	o := database.Ownership{Lost: map[string][]string{}, Kinds: map[string][]string{}}
	for _, member := range s.members {
		o.Members = append(o.Members, member.node)
		if !member.presence.WantsNone {
			o.Nodes = append(o.Nodes, member.node)
		}
	}
	slices.Sort(o.Nodes)
	o.Nodes = slices.Compact(o.Nodes)
	for _, member := range s.members {
		p := member.presence
		if len(p.Kinds) > 0 {
			o.Kinds[member.node] = slices.Clone(p.Kinds)
		}
		if p.IsAlone {
			o.Alone = append(o.Alone, member.node)
		}
		if len(p.Lost) > 0 {
			o.Lost[member.node] = slices.DeleteFunc(slices.Clone(o.Nodes), func(other string) bool { return !slices.Contains(p.Lost, other) })
		}
	}
	for i := range s.slots {
		if o.Version += s.slots[i].epoch; s.slots[i].holder != nil {
			o.Owners[i] = s.slots[i].holder.node
		}
	}
	return o
}

func (m *membership) Take(ctx context.Context, slots []int) (map[int]database.Held, error) {
	tables, slots := &m.client.server.slots, slices.Clone(slots)
	epochs, err := ask(ctx, m, func(own *session) map[int]uint64 {
		epochs := map[int]uint64{}
		for _, i := range slots {
			if tables[i].holder == nil {
				epochs[i] = tables[i].take(own, m.stride)
			}
		}
		return epochs
	})
	taken := map[int]database.Held{}
	for i, epoch := range epochs {
		m.held[i] = m.client.newHeld(&tables[i], epoch, &m.lease)
		m.held[i].previous = epoch - m.stride
		taken[i] = m.held[i]
	}
	return taken, err
}

func (m *membership) SetTogether(ctx context.Context, writes []database.SlotWrite) {
	type part struct {
		held      *held
		abandoned uint64
		entries   []database.Entry
	}
	parts := make([]part, len(writes))
	for i, w := range writes {
		h := w.Slot.(*held)
		parts[i] = part{h, h.abandoned.Load(), clone(w.Entries)}
	}
	isDone, err := send(ctx, m.client, statement[[]bool]{isWrite: true, timeout: slotTakeover, run: func() ([]bool, error) {
		isDone := make([]bool, len(parts))
		for i, p := range parts {
			if isDone[i] = p.held.lost.Err() == nil && p.held.admit(p.abandoned, true) == nil; isDone[i] {
				p.held.set(p.entries)
			}
		}
		return isDone, nil
	}})
	for i, p := range parts {
		if err != nil {
			p.held.abandoned.Add(1)
		} else {
			writes[i].IsDone = isDone[i]
		}
	}
}

func (m *membership) Close() error {
	own := m.session
	return m.client.exec(context.Background(), timeout, func() error {
		m.client.server.remove(own)
		return nil
	})
}
