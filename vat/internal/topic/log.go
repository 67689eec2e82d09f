package topic

// A topicLog holds the values of a Topic that are kept, or that a subscriber has yet to read. A value's position is the
// number of values before it. The log only counts the readers at each position, so its operations take constant time,
// amortized.
type topicLog[T any] struct {
	entries  []topicEntry[T]
	first    int64 // position of entries[0]
	caughtUp int   // readers at the end
	bytes    int64 // of all values so far
}

type topicEntry[T any] struct {
	value   T
	readers int   // that read this value next
	offset  int64 // bytes of all earlier values
}

// end returns the position of the next value.
func (l *topicLog[T]) end() int64 { return l.first + int64(len(l.entries)) }

func (l *topicLog[T]) readersAt(position int64) *int {
	if position == l.end() {
		return &l.caughtUp
	}
	return &l.entries[position-l.first].readers
}

// bytesFrom returns the size of the values from a position on.
func (l *topicLog[T]) bytesFrom(position int64) int64 {
	if position == l.end() {
		return 0
	}
	return l.bytes - l.entries[position-l.first].offset
}

func (l *topicLog[T]) add(value T, size int) {
	l.entries, l.caughtUp = append(l.entries, topicEntry[T]{value, l.caughtUp, l.bytes}), 0
	l.bytes += int64(size)
}

// join adds a reader up to keep values before the end, and returns its position.
func (l *topicLog[T]) join(keep int) int64 {
	position := max(l.end()-int64(max(keep, 0)), l.first)
	*l.readersAt(position)++
	return position
}

// leave removes the reader at a position.
func (l *topicLog[T]) leave(position int64) { *l.readersAt(position)-- }

// read returns the value at a reader's position, and moves the reader on.
func (l *topicLog[T]) read(position int64) T {
	*l.readersAt(position)--
	*l.readersAt(position + 1)++
	return l.entries[position-l.first].value
}

// trim frees the values that all readers have passed, except for the last keep.
func (l *topicLog[T]) trim(keep int) {
	for len(l.entries) > max(keep, 0) && l.entries[0].readers == 0 {
		l.entries[0] = topicEntry[T]{}
		l.entries, l.first = l.entries[1:], l.first+1
	}
	if len(l.entries) == 0 {
		l.entries = nil // frees the array of a burst
	}
}
