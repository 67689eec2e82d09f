package scenario

import (
	"cmp"
	"net"
	"slices"
	"sync"

	"github.com/vatwork/vatwork/transport"
)

// A link is one direction between two vats.
type link struct{ from, to string }

func (l link) String() string { return l.from + ">" + l.to }

// A wire connects the vats of a stage. A frame that a vat writes waits in it until the stage
// delivers it, one at a time.
type wire struct {
	mu     sync.Mutex
	pipes  []*pipe
	held   map[link]bool
	open   bool   // frames pass at once, at the end of a script
	seq    int    // number of the last frame
	unseen []sent // frames that fresh has not returned yet

	// corrupt returns the frames to deliver in place of a frame, and frames to send back. It may be
	// nil.
	corrupt func(l link, frame []byte) (forward, reply [][]byte)
}

// sent is a frame that a vat has written.
type sent struct {
	link  link
	seq   int
	held  bool // its link was held when it was written
	frame []byte
}

func newWire() *wire { return &wire{held: map[link]bool{}} }

// A pipe is one direction of one connection. It is the transport.Conn of the vat that writes on it.
type pipe struct {
	transport.Conn
	wire *wire
	link link

	writing sync.Mutex // one frame is written to Conn at a time

	// wire.mu guards what follows.
	queue   [][]byte
	closing bool // the vat has called CloseWrite, which takes effect behind the queue
	closed  bool
}

// wrap is the stage's transport.Config.Wrap.
func (w *wire) wrap(c transport.Conn) transport.Conn {
	l := &pipe{Conn: c, wire: w, link: link{c.Local().Name, c.Peer().Name}}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.pipes = append(w.pipes, l)
	return l
}

func (l *pipe) WriteFrames(frames [][]byte) error {
	w := l.wire
	w.mu.Lock()
	if l.closed || l.closing {
		w.mu.Unlock()
		return net.ErrClosed
	}
	for _, f := range frames {
		f = slices.Clone(f)
		w.seq++
		w.unseen = append(w.unseen, sent{link: l.link, seq: w.seq, held: w.held[l.link], frame: f})
		l.queue = append(l.queue, f)
	}
	open := w.open
	w.mu.Unlock()
	if open {
		l.flush()
	}
	return nil
}

func (l *pipe) CloseWrite() error {
	l.wire.mu.Lock()
	l.closing = true
	empty := len(l.queue) == 0
	l.wire.mu.Unlock()
	if empty {
		return l.Conn.CloseWrite()
	}
	return nil
}

// Close delivers the queue first. If the link is held, the queue is lost.
func (l *pipe) Close() error {
	l.wire.mu.Lock()
	held := l.wire.held[l.link]
	l.wire.mu.Unlock()
	if !held {
		l.flush()
	}
	l.wire.mu.Lock()
	l.closed = true
	l.queue = nil
	l.wire.pipes = slices.DeleteFunc(l.wire.pipes, func(x *pipe) bool { return x == l })
	l.wire.mu.Unlock()
	return l.Conn.Close()
}

func (l *pipe) flush() {
	for l.step() {
	}
}

// step delivers the first frame that waits, and reports whether there was one.
func (l *pipe) step() bool {
	l.writing.Lock()
	defer l.writing.Unlock()
	l.wire.mu.Lock()
	if len(l.queue) == 0 {
		l.wire.mu.Unlock()
		return false
	}
	f := l.queue[0]
	l.queue = l.queue[1:]
	end := l.closing && len(l.queue) == 0
	corrupt := l.wire.corrupt
	l.wire.mu.Unlock()

	forward, reply := [][]byte{f}, [][]byte(nil)
	if corrupt != nil {
		forward, reply = corrupt(l.link, f)
	}
	if len(reply) > 0 {
		if back := l.wire.pipe(link{l.link.to, l.link.from}); back != nil {
			back.overtake(reply)
		}
	}
	if len(forward) > 0 {
		_ = l.Conn.WriteFrames(forward) // the writing vat notices by itself that the reader has gone
	}
	if end {
		_ = l.Conn.CloseWrite()
	}
	return true
}

// overtake puts frames in front of the queue.
func (l *pipe) overtake(frames [][]byte) {
	l.wire.mu.Lock()
	defer l.wire.mu.Unlock()
	l.queue = append(frames, l.queue...)
}

// pipe returns the pipe of the newest connection on a link, or nil.
func (w *wire) pipe(on link) *pipe {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range slices.Backward(w.pipes) {
		if l.link == on {
			return l
		}
	}
	return nil
}

// ready returns the pipes with frames on links that are not held, ordered by the names of the
// links.
func (w *wire) ready() []*pipe {
	w.mu.Lock()
	defer w.mu.Unlock()
	var pipes []*pipe
	for _, l := range w.pipes {
		if len(l.queue) > 0 && !w.held[l.link] {
			pipes = append(pipes, l)
		}
	}
	slices.SortStableFunc(pipes, func(a, b *pipe) int { return compareLinks(a.link, b.link) })
	return pipes
}

func compareLinks(a, b link) int {
	return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to))
}

// waiting returns the number of frames in the queue.
func (l *pipe) waiting() int {
	l.wire.mu.Lock()
	defer l.wire.mu.Unlock()
	return len(l.queue)
}

// fresh returns the frames that were written since the last call.
func (w *wire) fresh() []sent {
	w.mu.Lock()
	defer w.mu.Unlock()
	f := w.unseen
	w.unseen = nil
	return f
}

func (w *wire) hold(l link, hold bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.held[l] = hold
}

// openLinks frees the links from the vat called name.
func (w *wire) openLinks(name string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for l := range w.held {
		if l.from == name {
			w.held[l] = false
		}
	}
}

// openAll delivers all frames, and later ones at once.
func (w *wire) openAll() {
	w.mu.Lock()
	w.open = true
	clear(w.held)
	pipes := slices.Clone(w.pipes)
	w.mu.Unlock()
	for _, l := range pipes {
		l.flush()
	}
}
