package messages

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"
	"unique"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/route"
)

// This file shows undelivered messages to operators, and lets them intervene.

// A groupKey is what the messages in a line of a summary have in common.
type groupKey struct {
	senderKind, kind string
	method           unique.Handle[string]
}

type group = storeapi.MessageGroup

// addTo counts a message in its group.
func addTo(groups map[groupKey]*group, m *message) {
	p := m.pair
	g := group{SenderKind: p.from.Kind, Kind: p.to.Kind, Method: m.method.Value(), Count: 1, Oldest: m.sent}
	if m == p.messages[0] {
		g.LastError = p.lastError()
	}
	merge(groups, groupKey{p.from.Kind, p.to.Kind, m.method}, g)
}

func merge(groups map[groupKey]*group, key groupKey, more group) {
	if g := groups[key]; g != nil {
		g.Count, g.Oldest, g.LastError = g.Count+more.Count, min(g.Oldest, more.Oldest), cmp.Or(g.LastError, more.LastError)
	} else {
		groups[key] = new(more)
	}
}

// lastError returns why the pair's first message is undelivered, or "".
func (p *pair) lastError() string {
	switch {
	case p.channel.route.err != nil:
		return undelivered(0, p.channel.route.err, true).Failure
	case p.setback != nil:
		return p.setback.Failure
	}
	return ""
}

// A filter selects messages.
type filter storeapi.MessageFilter

func (f *filter) matchesPair(p pairKey) bool {
	is := func(a route.Address, want storeapi.ObjectFilter) bool {
		return (want.Kind == "" || a.Kind == want.Kind) && (len(want.Key) == 0 || a.Key == string(want.Key))
	}
	return is(p.from, f.From) && is(p.to, f.To) && (is(p.from, f.Either) || is(p.to, f.Either))
}

// matchesMethod accepts "Account.credit", and also "credit", in upper or lower case.
func (f *filter) matchesMethod(name string) bool {
	return f.Method == "" || strings.EqualFold(name, f.Method) || strings.EqualFold(name[strings.LastIndexByte(name, '.')+1:], f.Method)
}

// needsMessages reports whether a summary can't tell which messages match.
func (f *filter) needsMessages() bool {
	return len(f.From.Key)+len(f.To.Key)+len(f.Either.Key) > 0 || f.SentBy != 0
}

// Select implements storeapi.HostServer.SelectMessages for some outboxes.
func Select(ctx context.Context, all []*Outbox, by storeapi.MessageFilter, action storeapi.MessageAction) ([]storeapi.MessageGroup, error) {
	groups := map[groupKey]*group{}
	for _, o := range all {
		if err := o.selectInto(ctx, groups, (*filter)(&by), action); err != nil {
			return nil, err
		}
	}
	var list []storeapi.MessageGroup
	for _, g := range groups {
		list = append(list, *g)
	}
	return list, nil
}

func (o *Outbox) selectInto(ctx context.Context, groups map[groupKey]*group, f *filter, action storeapi.MessageAction) error {
	c := o.courier
	unpin, err := o.pin(ctx, action == storeapi.MessageActionDrop || f.needsMessages())
	if err != nil {
		return err
	}
	defer unpin()
	var selected []*message
	c.mu.Lock()
	for _, p := range o.pairs {
		if !f.matchesPair(p.pairKey) {
			continue
		}
		for _, m := range p.messages {
			if m.state == stored && f.matchesMethod(m.method.Value()) && (f.SentBy == 0 || m.sent <= f.SentBy) {
				addTo(groups, m)
				selected = append(selected, m)
			}
		}
	}
	if o.evicted != nil {
		for key, g := range o.evicted.groups {
			if f.matchesPair(pairKey{route.Address{Kind: g.SenderKind}, route.Address{Kind: g.Kind}}) && f.matchesMethod(g.Method) {
				merge(groups, key, *g)
			}
		}
	}
	for _, m := range selected {
		if action == storeapi.MessageActionRetry && m.pair.state == paused {
			c.retryEarlyLocked(m.pair)
		}
	}
	c.mu.Unlock()
	if action != storeapi.MessageActionDrop || len(selected) == 0 {
		return nil
	}
	return o.drop(selected)
}

// pin keeps the backlog from being loaded or evicted until unpin is called. If needsAll is set, all messages are in memory.
func (o *Outbox) pin(ctx context.Context, needsAll bool) (unpin func(), err error) {
	set := func(isPinned bool) {
		o.courier.mu.Lock()
		defer o.courier.mu.Unlock()
		o.isPinned = isPinned
		o.courier.evictLocked()
	}
	o.loading.Lock()
	set(true)
	unpin = func() {
		set(false)
		o.loading.Unlock()
	}
	if err := o.loadIf(ctx, func() bool { return !o.isLoaded.Load() || needsAll && (o.evicted != nil || o.isStale) }); err != nil {
		unpin()
		return nil, err
	}
	return unpin, nil
}

// drop deletes messages of a pinned outbox, and cancels the attempts that they are part of.
func (o *Outbox) drop(all []*message) error {
	c := o.courier
	for some := range slices.Chunk(all, MaxPerWrite) {
		w := o.delete(some)
		o.writes.Flush()
		if err := w.Wait(); err != nil {
			return exception.Unread("the messages", err)
		}
		c.RepeatLog.Warn("an operator has dropped messages", "count", len(some), "first", some[0].number,
			"from", some[0].pair.from.String(), "to", some[0].pair.to.String(), "method", some[0].method.Value())
		c.mu.Lock()
		removeLocked(some)
		for _, m := range some {
			if slices.Contains(m.pair.batch, m) { // Its method may hang, or has yet to begin.
				m.pair.cancel()
			}
		}
		c.mu.Unlock()
	}
	return nil
}

// DropFirst implements storeapi.HostServer.DropMessage.
func (o *Outbox) DropFirst(ctx context.Context, from route.Address, number uint64, andLater bool) (int, error) {
	unpin, err := o.pin(ctx, true)
	if err != nil {
		return 0, err
	}
	defer unpin()
	var dropped []*message
	o.courier.mu.Lock()
	for _, p := range o.pairs {
		if p.from == from && len(p.messages) > 0 && p.messages[0].number == number {
			dropped = slices.DeleteFunc(slices.Clone(p.messages), func(m *message) bool { return m.state != stored || m.number != number && !andLater })
		}
	}
	o.courier.mu.Unlock()
	if len(dropped) == 0 {
		return 0, exception.Failed("message %d is not the next one from %.150s to any receiver: it may have been delivered or dropped", number, from)
	}
	return len(dropped), o.drop(dropped)
}

// overdueAfter is the age at which a message counts as stuck.
const overdueAfter = time.Second

// isStuck reports whether the pair's first message is overdue or has failed.
func (p *pair) isStuck(now int64) bool {
	if p.state == idle || len(p.messages) == 0 {
		return false
	}
	return p.setback != nil && p.setback.failures > 0 || time.Duration(now-p.messages[0].sent) > overdueAfter
}

// Stuck returns the first message of each pair in memory, if that matches, and is overdue or has failed. If retry is set,
// it also ends their pauses.
func (o *Outbox) Stuck(ctx context.Context, by storeapi.MessageFilter, retry bool) (all []storeapi.StuckMessage, _ error) {
	if err := o.Load(ctx); err != nil {
		return nil, err
	}
	c, f := o.courier, filter(by)
	now := c.Clock.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range o.pairs {
		if !p.isStuck(now.UnixNano()) || !f.matchesPair(p.pairKey) || !f.matchesMethod(p.messages[0].method.Value()) {
			continue
		}
		first, s := p.messages[0], cmp.Or(p.setback, &setback{})
		if retry && p.state == paused {
			c.retryEarlyLocked(p)
		}
		m := storeapi.StuckMessage{
			SenderKind: p.from.Kind, Sender: []byte(p.from.Key), Kind: p.to.Kind, Key: []byte(p.to.Key), Number: first.number,
			Method: first.method.Value(), Sent: first.sent, Queued: uint32(len(p.messages)), Failures: uint32(s.failures),
			LastError: p.lastError(), IsRunning: p.state == running,
		}
		if p.state == paused && s.refusals == 0 {
			m.RetryAt = s.retryAt.UnixNano()
		}
		all = append(all, m)
	}
	return all, nil
}
