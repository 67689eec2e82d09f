package wire

// Two functions walk through all objects in the content of a peer: one copies them for another peer, and one counts what it costs to read
// them.

// A copier copies objects that came from a peer. It leaves out everything that no pointer leads to.
// A pointer that cannot be read becomes null, as a reader would take it.
type copier struct {
	b    []byte // the copy is appended to it
	room int    // for objects, in bytes
}

// copy copies o, and all that it leads to. It returns the pointer to the copy, for the place b[at:].
func (c *copier) copy(o object, at, depth int) pointer {
	first, n, ok := o.structs()
	switch {
	case o.pointer == 0, o.kind() == capPointer:
		return o.pointer
	case o.isStruct() && o.size == 0:
		return emptyStruct
	case !ok, depth == 0, o.size > c.room:
		return 0
	case first.pointers() == 0:
		n = 0 // There may be a billion structs, and nothing to do for them.
	}
	c.room -= o.size
	start := len(c.b)
	c.b = append(c.b, o.seg.Data()[o.at:o.at+o.size]...)
	for range n {
		for i := range first.pointers() {
			to, _ := first.field(i)
			place := start + first.fieldAt(i) - o.at
			copied := c.copy(to, place, depth-1) // first, because it moves c.b
			copied.writeAt(c.b, place)
		}
		first.at += first.size
	}
	return o.moved((start-at-word)/word - o.offset())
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
