package web

import (
	"cmp"
	"errors"
	"slices"
)

// Pages write store.open("x").read(), and never dispose of the result of open. So a page that runs for days would reach
// Limits.References or Limits.Bytes.

var errEvicted = errors.New("the result was let go, because the page holds many and has not awaited this one: call the method again, or await its result")

// evictLocked takes the results that the page has never awaited, but only made calls on, and removes the least recently used half,
// or more if the page has that many references too many.
func (s *session) evictLocked() {
	idle := s.unawaitedLocked()
	slices.SortFunc(idle, func(a, b int) int {
		return cmp.Or(cmp.Compare(s.exports[a].lastUse, s.exports[b].lastUse), cmp.Compare(a, b))
	})
	for _, id := range idle[:min(len(idle), max((len(idle)+1)/2, len(s.exports)-s.limits.References))] {
		s.evictResultLocked(id, errEvicted)
	}
}

// unawaitedLocked returns the ids of the results that can be evicted.
func (s *session) unawaitedLocked() (ids []int) {
	for id, x := range s.exports {
		if x.result != nil && x.pullID == 0 && x.state != pending && id > 0 {
			ids = append(ids, id)
		}
	}
	return ids
}

func (s *session) evictResultLocked(id int, reason error) {
	s.lastEvicted, s.whyEvicted = max(s.lastEvicted, id), reason
	s.unexportLocked(id, s.exports[id])
}

// makeRoomLocked reports whether the page may use more bytes. It evicts results if that helps.
func (s *session) makeRoomLocked(bytes int) bool {
	if s.bytes+bytes > s.limits.Bytes {
		s.evictSometimesLocked()
	}
	return s.bytes+bytes <= s.limits.Bytes
}

// evictSometimesLocked evicts results, but not for each expression, because that searches the whole table.
func (s *session) evictSometimesLocked() {
	if s.lastPush >= s.nextEviction {
		s.evictLocked()
		s.nextEviction = s.lastPush + len(s.exports)/2
	}
}

// makeIDRoomLocked reports whether the page may have another ID. If evicting leaves the table nearly full, it may grow by a
// sixteenth until the next search.
func (s *session) makeIDRoomLocked() bool {
	if len(s.exports) <= max(s.limits.References, s.tolerated) {
		return true
	}
	s.evictLocked()
	s.tolerated = len(s.exports) + s.limits.References/16
	return len(s.exports) <= s.limits.References
}

// hasRoom is makeRoomLocked for callers that do not hold mu.
func (s *session) hasRoom(bytes int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.makeRoomLocked(bytes)
}

// isEvictedLocked reports whether the result with this id, which is missing, may have been evicted.
func (s *session) isEvictedLocked(id int) bool { return id > 0 && id <= s.lastEvicted }
