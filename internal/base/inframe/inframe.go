package inframe

import (
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/syncutil/pool"
)

// A Frame has the memory of a received message of one segment: the message, its arena and its bytes. Recycle returns it
// to the pool. Without Recycle, the garbage collector takes it.
type Frame struct {
	capnp.ReadOnlySingleSegment // the arena; its Release keeps the bytes
	msg                         capnp.Message
	body                        []byte       // from package pool, or in small
	isCut                       bool         // see IsCut
	isKept                      bool         // see KeepBody
	wantsExact                  *atomic.Bool // its reader's, if the body is large enough to keep
	small                       [SmallBody]byte
}

// SmallBody is the size up to which a body needs no memory of its own. With it, a Frame takes 512 bytes.
const SmallBody = 328

var frames = sync.Pool{New: func() any { return new(Frame) }}

// New returns an unused Frame.
func New() *Frame { return frames.Get().(*Frame) }

// Small returns the Frame's own memory for a body of at most SmallBody bytes.
func (in *Frame) Small(size int) []byte { return in.small[:size] }

// Message returns the message of one segment whose bytes are body, which is from Small or package pool.
func (in *Frame) Message(body []byte, traverseLimit uint64, depthLimit uint) *capnp.Message {
	in.body = body
	in.ReplaceData(body)
	in.msg.Arena, in.msg.TraverseLimit, in.msg.DepthLimit = in, traverseLimit, depthLimit
	in.Segment(0).BindTo(&in.msg) // Otherwise the first reader would, and there may be several goroutines.
	return &in.msg
}

// MarkCut makes IsCut true for the message.
func (in *Frame) MarkCut() { in.isCut = true }

// IsCut reports whether transport.Conn.ReadFrame truncated a message because the peer was over its memory share.
func IsCut(msg *capnp.Message) bool {
	in, ok := msg.Arena.(*Frame)
	return ok && in.isCut
}

// Recycle takes ownership of a message from ReadFrame, and reuses its memory. The caller must not use the message or
// its contents afterward. Recycle releases the message's capability table, which may run application code. Calling it
// is optional.
//
// If the message does not come from ReadFrame, Recycle does nothing, and returns false.
func Recycle(msg *capnp.Message) (taken bool) {
	in, ok := msg.Arena.(*Frame)
	if !ok {
		return false
	}
	msg.Release()
	switch {
	case in.isKept:
	case len(in.body) > SmallBody:
		pool.Give(in.body)
	default:
		pool.Spoil(in.body)
	}
	in.body, in.isCut, in.isKept, in.wantsExact = nil, false, false, nil
	frames.Put(in)
	return true
}

// LeastKept is the size from which keeping a body is faster than copying from it.
const LeastKept = 512 << 10

// AllowKeeping enables KeepBody, which sets wantsExact to ask the reader for a next body without spare capacity.
func (in *Frame) AllowKeeping(wantsExact *atomic.Bool) { in.wantsExact = wantsExact }

// KeepBody lets the message's only reader keep n of its bytes after Recycle, and reports whether it may. That saves a copy.
// It succeeds at most once, and only if those bytes are nearly all of the memory that they would pin.
func (in *Frame) KeepBody(n int) bool {
	isMostOf := func(size int) bool { return n >= size-size/16 }
	if in.wantsExact == nil || in.isKept || !isMostOf(len(in.body)) {
		return false
	}
	in.wantsExact.Store(true)
	in.isKept = isMostOf(cap(in.body))
	return in.isKept
}
