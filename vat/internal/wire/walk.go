package wire

// Two functions walk through all objects in the content of a peer: one copies them for another peer, and one counts what it costs to read
// them.

// A copier copies objects that came from a peer. It leaves out everything that no pointer leads to.
type copier struct {
	b      []byte  // the copy is appended to it
	room   int     // for objects, in bytes
	failed pointer // replaces a pointer to an object that is unreadable, or doesn't fit
	isFull bool    // An object didn't fit.

	// copies has the pointers to the finished copies, for the place b[0:], by the segment and word of their originals. If it is nil, an
	// object is copied once for each pointer to it.
	copies [][]pointer
}

// outOfBounds is a pointer that no reader can follow.
const outOfBounds pointer = onePointer | 1<<31

// appendForwarded appends a copy of c, which admit has accepted, and returns its pointer for the place b[at:]. The copy is no larger
// than c, and the receiver fails on the same fields as a reader of c. It also fails on objects that overlap, which no encoder writes.
func (c *Content) appendForwarded(b []byte, at int) ([]byte, pointer) {
	root, _ := follow(c.Arena.Segment(0), 0)
	copied := copier{b: b, room: c.Size(), failed: outOfBounds}
	p := copied.copy(root, at, MaxDepth)
	if copied.isFull { // Several pointers lead to the same objects, so they have to in the copy, too.
		copied = copier{b: copied.b[:len(b)], room: c.Size(), failed: outOfBounds, copies: make([][]pointer, c.Arena.NumSegments())}
		p = copied.copy(root, at, MaxDepth)
	}
	if p == outOfBounds { // In the frame itself, it would end the session.
		p = 0
	}
	return copied.b, p
}

// copy copies o, and all that it leads to. It returns the pointer to the copy, for the place b[at:].
func (c *copier) copy(o object, at, depth int) pointer {
	first, n, ok := o.structs()
	switch {
	case o.pointer == 0, o.kind() == capPointer:
		return o.pointer
	case o.isStruct() && o.size == 0:
		return emptyStruct
	case !ok, depth == 0:
		return c.failed
	case first.pointers() == 0:
		n = 0 // There may be a billion structs, and nothing to do for them.
	}
	var known *pointer
	if c.copies != nil && o.size > 0 {
		if c.copies[o.seg.ID()] == nil {
			c.copies[o.seg.ID()] = make([]pointer, len(o.seg.Data())/word)
		}
		known = &c.copies[o.seg.ID()][o.at/word]
		if *known == o.moved(known.offset()-o.offset()) {
			return known.moved(-at / word)
		}
	}
	if o.size > c.room {
		c.isFull = true
		return c.failed
	}
	c.room -= o.size
	start := len(c.b)
	c.b = append(c.b, o.seg.Data()[o.at:o.at+o.size]...)
	for range n {
		for i := range first.pointers() {
			place, copied := start+first.fieldAt(i)-o.at, c.failed
			if to, ok := first.field(i); ok {
				copied = c.copy(to, place, depth-1) // first, because it moves c.b
			}
			copied.writeAt(c.b, place)
		}
		first.at += first.size
	}
	p := o.moved((start-at-word)/word - o.offset())
	if known != nil {
		*known = p.moved(at / word)
	}
	return p
}

// maxShared is how often the pointers of a message may lead to each byte, on average, for isTree. Encoders write each object
// once. But if a method sets a list in several fields, go-capnp writes the list only once.
const maxShared = 4

// An allowance is how many bytes may still be read.
type allowance int64

// read reports whether o, and all that it leads to, can be read.
func (a *allowance) read(o object, depth int) bool {
	if o.pointer == 0 || o.kind() == capPointer {
		return true
	}
	first, n, ok := o.structs()
	cost := allowance(o.size)
	if o.kind() == listPointer && o.code() == voidList { // Elements without bytes take time, too.
		cost = allowance(o.length()) * word
	} else if o.kind() == listPointer && first.size == 0 {
		cost = max(cost, allowance(n)*word)
	}
	if *a -= cost; !ok || *a < 0 || depth == 0 {
		return false
	}
	if first.pointers() == 0 {
		return true
	}
	for range n {
		for i := range first.pointers() {
			if to, ok := first.field(i); !ok || !a.read(to, depth-1) {
				return false
			}
		}
		first.at += first.size
	}
	return true
}
