package handshakes

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// grace is how long a pending connection keeps its slot in any case. It covers the round trip of
// most links. A queue of n slots takes n newcomers in this time, however many peers stay silent.
const grace = 50 * time.Millisecond

// A Queue limits pending connections. A newcomer to a full queue takes the slot of another
// connection, which is closed: see victimLocked. So no peer can lock others out, neither by silence
// nor by sending a byte at a time. Its methods are safe for concurrent use.
type Queue struct {
	max   int
	freed chan struct{} // receives after a slot was freed; capacity 1

	mu      sync.Mutex
	slots   []*Slot // in order of arrival
	known   int     // slots of known sources
	sources map[netip.Prefix]*int
}

// A Slot belongs to one pending connection.
type Slot struct {
	since            time.Time
	source           Source
	address, network *int // slots of the same address, and of the same network
	done             bool // see Finish
	isAdmitting      bool // see BeginAdmission
	close            func()
}

// A Source is where a pending connection comes from. All Unix sockets have the zero Source.
type Source struct {
	address, network netip.Prefix // for IPv6, the /64 that one machine may have to itself, and the /48 of a site
	known            bool
}

// SourceOf returns the source of a connection from remote. known may be nil.
func SourceOf(remote net.Addr, known func(netip.Addr) bool) Source {
	tcp, ok := remote.(*net.TCPAddr)
	if !ok {
		return Source{}
	}
	ip := tcp.AddrPort().Addr().Unmap().WithZone("")
	machine, site := 32, 24
	if ip.Is6() {
		machine, site = 64, 48
	}
	return Source{netip.PrefixFrom(ip, machine).Masked(), netip.PrefixFrom(ip, site).Masked(), known != nil && known(ip)}
}

// NewQueue returns a queue with a number of slots.
func NewQueue(slots int) *Queue {
	return &Queue{max: slots, freed: make(chan struct{}, 1), sources: map[netip.Prefix]*int{}}
}

// Enter returns a slot for a connection from src. It may wait for one, and returns nil when ctx is
// done. close is called if the slot is taken by a newcomer. It must not block.
func (q *Queue) Enter(ctx context.Context, src Source, close func()) *Slot {
	for {
		s, wait := q.tryEnter(src, close)
		if s != nil {
			return s
		}
		select {
		case <-q.freed:
		case <-time.After(wait):
		case <-ctx.Done():
			return nil
		}
	}
}

// tryEnter returns a slot, or how long to wait before the next try.
func (q *Queue) tryEnter(src Source, close func()) (*Slot, time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	if len(q.slots) >= q.max {
		victim := q.victimLocked()
		if victim == nil {
			return nil, grace
		}
		if wait := grace - now.Sub(victim.since); wait > 0 {
			return nil, wait
		}
		q.removeLocked(victim)
		victim.close()
	}
	s := &Slot{since: now, source: src, close: close, address: q.countLocked(src.address), network: q.countLocked(src.network)}
	if src.known {
		q.known++
	}
	q.slots = append(q.slots, s)
	return s, 0
}

// victimLocked returns the slot that a newcomer may take, or nil: the oldest slot of the busiest
// address in the busiest network. Known sources lose no slots while they have at most half of them.
// The oldest admissions keep another quarter. The caller must hold mu.
func (q *Queue) victimLocked() *Slot {
	var victim *Slot
	reserved := (q.max + 2) / 4 // Rounded, so that a small queue reserves a slot, too, but never its only one.
	for _, s := range q.slots {
		if s.done || s.source.known && q.known <= q.max/2 {
			continue
		}
		if s.isAdmitting && reserved > 0 {
			reserved--
			continue
		}
		if victim == nil || *s.network > *victim.network || *s.network == *victim.network && *s.address > *victim.address {
			victim = s
		}
	}
	return victim
}

// BeginAdmission records that the peer of s has done its part, and waits only for this side. The oldest such connections
// are the next to finish. If newcomers could evict them all, nobody in a large crowd would get in.
func (q *Queue) BeginAdmission(s *Slot) {
	q.mu.Lock()
	defer q.mu.Unlock()
	s.isAdmitting = true
}

// Finish marks the peer of s as proven, so that no newcomer takes s any more. It returns false if a
// newcomer has already taken s.
func (q *Queue) Finish(s *Slot) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	s.done = slices.Contains(q.slots, s)
	return s.done
}

// Leave frees s. It does nothing if a newcomer has taken it.
func (q *Queue) Leave(s *Slot) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.removeLocked(s)
	select {
	case q.freed <- struct{}{}:
	default:
	}
}

// Shed closes an eighth of the connections, and reports how many.
func (q *Queue) Shed() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	eighth := (len(q.slots) + 7) / 8
	for n := range eighth {
		victim := q.victimLocked()
		if victim == nil {
			return n
		}
		q.removeLocked(victim)
		victim.close()
	}
	return eighth
}

// removeLocked removes s, if it is there. The caller must hold mu.
func (q *Queue) removeLocked(s *Slot) {
	i := slices.Index(q.slots, s)
	if i < 0 {
		return
	}
	q.slots = slices.Delete(q.slots, i, i+1)
	if s.source.known {
		q.known--
	}
	for _, p := range []netip.Prefix{s.source.address, s.source.network} {
		if *q.sources[p]--; *q.sources[p] == 0 {
			delete(q.sources, p)
		}
	}
}

// countLocked returns the number of slots of p, increased by one. The caller must hold mu.
func (q *Queue) countLocked(p netip.Prefix) *int {
	n := q.sources[p]
	if n == nil {
		n = new(int)
		q.sources[p] = n
	}
	*n++
	return n
}
