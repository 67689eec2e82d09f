package frames

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/budget"
	"github.com/vatwork/vatwork/internal/base/inframe"
	"github.com/vatwork/vatwork/internal/base/syncutil/pool"
)

const (
	wordBytes = 8

	// readBuffer is the most that one read can return, which is many small frames. A connection begins with
	// firstBuffer, because most idle ones never bring more at once.
	readBuffer  = 32 << 10
	firstBuffer = 4 << 10

	// bodyChunk is the first allocation for a larger body. If the peer has sent larger bodies
	// before, the first allocation is the size of the largest of them. More is allocated only as
	// bytes arrive. So a peer that makes us allocate 64 MiB has to send that much.
	bodyChunk = 64 << 10
)

// A Reader splits a byte stream into messages. go-capnp's Decoder is not used, because it
// allocates the size that a header announces before a byte of the body has arrived.
type Reader struct {
	r      *bufio.Reader // reads from the field from
	from   source
	limits Limits
	lost   bool // there was a *Error: nobody knows where the next frame begins
	most   int  // size of the largest body so far

	// wantsExact says that a reader has asked to keep a body. The next large one is likely to be kept, too, so it isn't from the pool.
	wantsExact atomic.Bool

	// The part of the next message that has arrived, without an incomplete header, which stays in r. It is kept when a read
	// fails, so a read can be tried again after a deadline of the stream.
	sizes    []int          // bytes of each segment, reused
	total    int            // their sum
	frame    *inframe.Frame // nil for a message of several segments
	body     []byte         // nil before the header is complete
	bodyRead int
	isCut    bool // there is no memory for the rest of the body, which is dropped

	share  *budget.Share // of the peer, for large bodies; may be nil
	taken  int           // bytes of body that count in share
	passed int           // the same, of messages that Next has returned: see TakePassed
}

// NewReader returns a Reader of r, which it reads ahead.
func NewReader(r io.Reader, limits Limits) *Reader {
	f := &Reader{from: source{Reader: r}, limits: limits}
	f.r = bufio.NewReaderSize(&f.from, firstBuffer)
	return f
}

// SetLimits replaces the limits for later messages.
func (f *Reader) SetLimits(limits Limits) { f.limits = limits }

// SetShare charges large bodies to the peer's share. A message that exceeds it is truncated: see inframe.IsCut.
func (f *Reader) SetShare(share *budget.Share) { f.share = share }

// TakePassed returns the bytes charged to the share for the messages since the last call. The caller releases them.
func (f *Reader) TakePassed() (bytes int) {
	bytes, f.passed = f.passed, 0
	return bytes
}

// Received returns the number of bytes that have arrived. Any goroutine may call it.
func (f *Reader) Received() uint64 { return f.from.bytes.Load() }

// CountBytes adds all later bytes to total, including those that were read ahead.
func (f *Reader) CountBytes(total *atomic.Uint64) {
	f.from.total = total
	total.Add(uint64(f.r.Buffered()))
}

// Buffer returns the current read buffer. Next may replace it with a larger one.
func (f *Reader) Buffer() *bufio.Reader { return f.r }

// A source records whether the last read filled its buffer, because then more bytes may wait. It also counts
// the bytes.
type source struct {
	io.Reader
	isFull bool
	bytes  atomic.Uint64
	total  *atomic.Uint64 // see CountBytes; may be nil
}

func (s *source) Read(p []byte) (int, error) {
	n, err := s.Reader.Read(p)
	s.isFull = n == len(p)
	s.bytes.Add(uint64(n))
	if s.total != nil {
		s.total.Add(uint64(n))
	}
	return n, err
}

// Next returns the next message. Its errors are those of transport.Conn.ReadFrame, with *Error for an invalid frame.
func (f *Reader) Next() (*capnp.Message, error) {
	if f.lost {
		if _, err := io.Copy(io.Discard, f.r); err != nil {
			return nil, err
		}
		return nil, io.EOF
	}
	if f.from.isFull && f.r.Buffered() == 0 && f.r.Size() < readBuffer {
		f.r = bufio.NewReaderSize(&f.from, readBuffer)
	}
	msg, err := f.message()
	if err != nil {
		_, f.lost = errors.AsType[*Error](err)
	}
	return msg, err
}

// IsReady reports whether the next message is of one segment and can be read without waiting for the peer.
func (f *Reader) IsReady() bool {
	if f.r.Buffered() < wordBytes {
		return false
	}
	header, _ := f.r.Peek(wordBytes)
	size := uint64(binary.LittleEndian.Uint32(header[4:])) * wordBytes
	return binary.LittleEndian.Uint32(header) == 0 && uint64(f.r.Buffered()) >= wordBytes+size
}

func (f *Reader) message() (*capnp.Message, error) {
	if f.body == nil {
		if err := f.readHeader(); err != nil {
			return nil, err
		}
		f.beginBody()
	}
	if err := f.readBody(); err != nil {
		return nil, noEOF(err)
	}
	frame, body := f.frame, f.body
	if f.isCut {
		frame, body = f.cut()
	}
	f.frame, f.body, f.bodyRead, f.isCut = nil, nil, 0, false
	f.passed, f.taken = f.passed+f.taken, 0
	if frame == nil {
		return newMessage(body, f.sizes, f.limits)
	}
	if len(body) >= inframe.LeastKept {
		frame.AllowKeeping(&f.wantsExact)
	}
	return frame.Message(body, f.limits.traverseLimit(body), f.limits.MaxDepth), nil
}

// readHeader stores the sizes of the segments, and their sum.
func (f *Reader) readHeader() error {
	header, err := f.peek(wordBytes)
	if err != nil {
		return err
	}
	segments := uint64(binary.LittleEndian.Uint32(header)) + 1
	if segments > uint64(f.limits.MaxSegments) {
		if seemsPacked(header) {
			return &Error{Reason: "the peer seems to send packed messages: have it use the standard, unpacked framing"}
		}
		return beyond("MaxSegments", f.limits.MaxSegments, "%d segments", segments)
	}
	// The number of segments and each one's size, four bytes each, padded to a word.
	headerBytes := (segments/2 + 1) * wordBytes
	if headerBytes > uint64(f.limits.MaxMessageBytes) {
		return beyond("MaxMessageBytes", f.limits.MaxMessageBytes, "a header of %d bytes", headerBytes)
	}
	if headerBytes > wordBytes {
		if header, err = f.peek(int(headerBytes)); err != nil {
			return err
		}
	}

	f.sizes = f.sizes[:0]
	sum := headerBytes
	for i := range segments {
		size := uint64(binary.LittleEndian.Uint32(header[4+4*i:])) * wordBytes
		// The sum cannot overflow, because it is checked at each step, and each size is below 2^35.
		if sum += size; sum > uint64(f.limits.MaxMessageBytes) {
			return beyond("MaxMessageBytes", f.limits.MaxMessageBytes, "a message of %d bytes or more", sum)
		}
		f.sizes = append(f.sizes, int(size))
	}
	if f.sizes[0] == 0 {
		return &Error{Reason: "the first segment is empty, so there is no root"}
	}
	f.total = int(sum - headerBytes)
	_, err = f.r.Discard(int(headerBytes))
	return err
}

// seemsPacked reports whether word is the beginning of an RPC message of one segment in packed encoding: the header's tag, one
// or two bytes of the segment's size, and the root pointer's tag.
func seemsPacked(word []byte) bool {
	const rootTag = 0x50 // The root's offset is zero, and it has one word of data and one pointer.
	return word[0] == 0x10 && word[2] == rootTag || word[0] == 0x30 && word[3] == rootTag
}

// peek returns the next n bytes, and leaves them in f.r. It returns io.EOF only if no byte has arrived.
func (f *Reader) peek(n int) ([]byte, error) {
	if n > f.r.Size() {
		begun, _ := f.r.Peek(f.r.Buffered())
		f.r = bufio.NewReaderSize(io.MultiReader(bytes.NewReader(begun), &f.from), n)
	}
	p, err := f.r.Peek(n)
	if len(p) > 0 {
		err = noEOF(err)
	}
	return p, err
}

// beginBody allocates memory for the beginning of a body.
func (f *Reader) beginBody() {
	if len(f.sizes) == 1 {
		if f.frame = inframe.New(); f.total <= inframe.SmallBody {
			f.body = f.frame.Small(f.total)
			return
		}
	}
	size := min(f.total, max(bodyChunk, f.most))
	if !f.take(size) {
		size = min(f.total, bodyChunk)
	}
	if size == f.total && size >= inframe.LeastKept && f.wantsExact.Swap(false) {
		f.body = make([]byte, size)
	} else {
		f.body = pool.Bytes(size)
	}
}

// take counts the memory of a body in the share of the peer. Small bodies do not count: all peers can have one.
func (f *Reader) take(size int) bool {
	if size <= bodyChunk {
		return true
	}
	if !f.share.Take(size) {
		return false
	}
	f.taken += size
	return true
}

// readBody reads f.total bytes into f.body. While they arrive, it allocates at most three times the bytes
// received so far, or bodyChunk or f.most if that is more. If the peer may not have so much memory, readBody drops the rest.
func (f *Reader) readBody() error {
	for {
		if f.isCut {
			n, err := f.r.Discard(f.total - f.bodyRead)
			f.bodyRead += n
			return err
		}
		for f.bodyRead < len(f.body) {
			n, err := f.r.Read(f.body[f.bodyRead:])
			if f.bodyRead += n; err != nil && f.bodyRead < len(f.body) {
				return err
			}
		}
		if f.bodyRead == f.total {
			f.most = max(f.most, f.total)
			return nil
		}
		size, before := min(f.total, 2*f.bodyRead), f.taken
		if f.isCut = !f.take(size); f.isCut {
			continue
		}
		bigger := pool.Bytes(size)
		copy(bigger, f.body)
		pool.Give(f.body)
		f.body = bigger
		f.share.Add(-before)
		f.taken -= before
	}
}

// cut returns the beginning of the first segment, for a message whose body was dropped: see inframe.IsCut.
func (f *Reader) cut() (*inframe.Frame, []byte) {
	frame := f.frame
	if frame == nil {
		frame = inframe.New()
	}
	frame.MarkCut()
	return frame, f.body[:min(len(f.body)/wordBytes*wordBytes, f.sizes[0])]
}

// GiveBack ends the use of the share, because nothing more is read.
func (f *Reader) GiveBack() {
	f.share.Add(-f.taken)
	f.taken = 0
}

// newMessage returns a message of several segments. It takes ownership of body.
func newMessage(body []byte, sizes []int, limits Limits) (*capnp.Message, error) {
	segments := make([][]byte, len(sizes))
	at := 0
	for i, size := range sizes {
		// The capacity is cut so that nothing can be appended to what a peer sent.
		segments[i] = body[at : at+size : at+size]
		at += size
	}
	msg, _, err := capnp.NewMessage(capnp.MultiSegment(segments))
	if err != nil {
		return nil, &Error{Reason: err.Error()}
	}
	msg.TraverseLimit = limits.traverseLimit(body)
	msg.DepthLimit = limits.MaxDepth
	// A segment is bound to its message when it is first looked up. Doing that here lets any number
	// of goroutines read the message.
	for i := range sizes {
		if _, err := msg.Segment(capnp.SegmentID(i)); err != nil {
			return nil, &Error{Reason: err.Error()}
		}
	}
	return msg, nil
}

// noEOF returns the error of a read within a frame, where the end of the stream is a fault.
func noEOF(err error) error {
	if err == io.EOF {
		return io.ErrUnexpectedEOF
	}
	return err
}
