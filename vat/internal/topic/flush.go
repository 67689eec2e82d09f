package topic

// A backlog implements engine.Backlog. Topic.mu guards its fields.
type backlog[T any] struct {
	topic      *Topic[T]
	subscriber *subscriber
	end        int64 // of the log at the first call of Flush
	hasEnd     bool
}

func (b *backlog[T]) Flush() (isDone bool) {
	t, s := b.topic, b.subscriber
	t.mu.Lock()
	defer t.mu.Unlock()
	if !b.hasEnd {
		b.end, b.hasEnd = t.log.end(), true
	}
	inFlight := s.streaming
	if !s.isIdle {
		inFlight++
	}
	if s.sender != nil {
		inFlight += s.sender.pending()
	}
	return s.next-int64(inFlight) >= b.end
}
