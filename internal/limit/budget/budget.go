package budget

import "sync/atomic"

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
type Group struct{ held atomic.Int64 }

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
		if s.group.Load().held.Load()+int64(n) > s.of.total-used-int64(n) {
			return false
		}
		if s.of.used.CompareAndSwap(used, used+int64(n)) {
			s.group.Load().held.Add(int64(n))
			return true
		}
	}
}

// Fits reports whether Take would succeed.
func (s *Share) Fits(n int) bool {
	return s == nil || s.group.Load().held.Load()+int64(n) <= s.of.total-s.of.used.Load()-int64(n)
}

// Add adds n bytes that can't be refused, or gives bytes back if n is negative.
func (s *Share) Add(n int) {
	if s != nil && n != 0 {
		s.group.Load().held.Add(int64(n))
		s.of.used.Add(int64(n))
	}
}
