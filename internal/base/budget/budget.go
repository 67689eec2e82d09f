package budget

import (
	"cmp"
	"sync"
	"sync/atomic"
)

// A Budget is the memory for all users.
type Budget struct {
	total int64
	used  atomic.Int64
}

// New returns a budget of the given number of bytes.
func New(total int) *Budget { return &Budget{total: int64(total)} }

// Used returns how many bytes all users have.
func (b *Budget) Used() int { return int(b.used.Load()) }

// Share returns the share of a new user, which is empty.
func (b *Budget) Share() *Share {
	s := &Share{of: b}
	s.group.Store(new(Group))
	return s
}

// A Group is several users that count as one. The zero value is empty.
type Group struct {
	held atomic.Int64

	mu    sync.Mutex            // orders changes of held with Leave, while whole is set
	whole atomic.Pointer[Group] // see Part
}

// Part returns a group whose users count together with those of g, until Leave.
func (g *Group) Part() *Group {
	part := new(Group)
	part.whole.Store(g)
	return part
}

// Leave makes a result of Part a group of its own, which takes its bytes with it.
func (g *Group) Leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if whole := g.whole.Swap(nil); whole != nil {
		whole.held.Add(-g.held.Load())
	}
}

// counted returns the bytes that count for the users of g.
func (g *Group) counted() int64 { return cmp.Or(g.whole.Load(), g).held.Load() }

func (g *Group) add(n int) {
	if g.whole.Load() != nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		if whole := g.whole.Load(); whole != nil {
			whole.held.Add(int64(n))
		}
	}
	g.held.Add(int64(n))
}

// A Share is what one user has. Its methods may be called from any goroutine. A nil *Share has no bound.
type Share struct {
	of    *Budget
	group atomic.Pointer[Group] // has only this user before Join
}

// Join makes s count together with the other users in g. It must be called while s is empty.
func (s *Share) Join(g *Group) { s.group.Store(g) }

// Take adds n bytes to s. It returns false, and adds nothing, if that is more than the user may have.
func (s *Share) Take(n int) bool {
	if s == nil {
		return true
	}
	for {
		used := s.of.used.Load()
		if s.group.Load().counted()+int64(n) > s.of.total-used-int64(n) {
			return false
		}
		if s.of.used.CompareAndSwap(used, used+int64(n)) {
			s.group.Load().add(n)
			return true
		}
	}
}

// Fits reports whether Take would succeed.
func (s *Share) Fits(n int) bool {
	return s == nil || s.group.Load().counted()+int64(n) <= s.of.total-s.of.used.Load()-int64(n)
}

// Add adds n bytes that can't be refused, or gives bytes back if n is negative.
func (s *Share) Add(n int) {
	if s != nil && n != 0 {
		s.group.Load().add(n)
		s.of.used.Add(int64(n))
	}
}
