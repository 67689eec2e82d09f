package route

import (
	"context"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/base/syncutil/lock"
)

// While a slot has no host, thousands of callers may look for the next one. They share that work, or their attempts would
// overload the nodes that have to take over.

// A search lets one of a slot's callers retry on behalf of the others. The zero value has no leader.
type search struct {
	mu    sync.Mutex
	ended chan struct{} // closed when the leader has found a host or given up; nil without a leader
}

// searchPatience is how long the others wait before an attempt of their own. A stopping host may refuse the leader, but
// admit a caller with a drain token.
const searchPatience = time.Second

// join makes the caller the leader, who must call end. If there is one already, it waits for that and returns false.
func (s *search) join(ctx context.Context) (isLeader bool) {
	s.mu.Lock()
	ended := s.ended
	if ended == nil {
		s.ended = make(chan struct{})
	}
	s.mu.Unlock()
	if ended == nil {
		return true
	}
	select {
	case <-ended:
	case <-time.After(searchPatience):
	case <-ctx.Done():
	}
	return false
}

func (s *search) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.ended)
	s.ended = nil
}

// A sharedAnswer is the latest one that any follower of a kind's feed has asked for.
type sharedAnswer struct {
	asking  lock.Lock // held during a question; guards the fields below
	latest  answer
	askedAt time.Time
}

// askSince is like ask, but reuses the answer to a question that another follower has asked after since.
func (k *Kind) askSince(ctx context.Context, since time.Time) (answer, error) {
	s := &k.followed
	select {
	case s.asking <- struct{}{}:
		defer s.asking.Unlock()
	case <-ctx.Done():
		return answer{}, ctx.Err()
	}
	if !s.askedAt.After(since) {
		began := time.Now()
		now, err := k.ask(ctx, s.latest, 0)
		if err != nil {
			return answer{}, err
		}
		s.latest, s.askedAt = now, began
	}
	return s.latest, nil
}
