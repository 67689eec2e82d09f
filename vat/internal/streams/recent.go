package streams

const maxRecent = 4096 // streams that an object or a reconnecting reference remembers; beyond: the oldest are forgotten

// Recent maps the IDs of the latest streams to values. The zero Recent is empty. It isn't safe for concurrent use.
type Recent[V comparable] struct{ latest, older map[uint32]V }

// Get returns the value of a stream, or zero.
func (r *Recent[V]) Get(id uint32) V {
	if v, ok := r.latest[id]; ok {
		return v
	}
	return r.older[id]
}

// Set sets the value of a stream.
func (r *Recent[V]) Set(id uint32, v V) {
	if r.Get(id) == v {
		return
	}
	if r.latest == nil || len(r.latest) == maxRecent {
		r.latest, r.older = map[uint32]V{}, r.latest
	}
	r.latest[id] = v
}
