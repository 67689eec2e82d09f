package framer

import (
	"context"
	"runtime"
	"slices"
	"sync"

	"github.com/vatwork/vatwork/internal/base/budget"
	"github.com/vatwork/vatwork/internal/base/syncutil/pool"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/transport/internal/frames"
)

// An outbox writes the frames of an Actor to the connection, in the order of add. Either flush writes, on the goroutine that calls it, or
// run, on the writing goroutine. They never write at the same time.
type outbox struct {
	conn   transport.Conn
	direct *frames.Writer // of conn; nil if only run can write
	limit  int            // Limits.MaxQueuedBytes
	wake   chan struct{}  // capacity 1: run has something to do

	mu        sync.Mutex // guards what follows
	state     outboxState
	failure   error        // why writing has failed, if it has
	isWriting bool         // a goroutine writes frames that it took from queue
	queue     [][]byte     // frames to write
	spare     [][]byte     // an empty queue, to replace the one that is being written
	owned     []ownedFrame // frames in queue, or being written, that have an owner
	frames    int          // number of frames in queue, or being written
	bytes     int          // size of these frames
	added     uint64       // size of all frames so far, including those that the connection wrote before the outbox existed
	room      sync.Cond    // bytes may have fallen

	share   *budget.Share // of the peer; may be nil
	counted int           // bytes of the queue that count in share
}

// outboxState is the state of an outbox.
//
//	open    takes frames. end: ending. close, or writing has failed: over
//	ending  takes no more frames. When run has written the queue, it ends our side of the connection: over
//	over    Nothing more is written, and the queue is empty.
type outboxState uint8

const (
	outboxOpen outboxState = iota
	outboxEnding
	outboxOver
)

// An ownedFrame is a frame that was queued, or is being written.
type ownedFrame struct {
	first *byte
	owner Owner
}

const (
	// maxSpare is the longest queue that is kept for reuse.
	maxSpare = 1024

	// uncounted is how many bytes of a queue do not count. So most messages need not touch the memory that all connections share.
	uncounted = 64 << 10

	// maxFlushes is how many batches flush writes at most. It leaves frames that are queued after that to run.
	maxFlushes = 4

	// batchFrames is the batch size above which waiting for more frames saves hardly anything.
	batchFrames = 32
)

func (o *outbox) init(conn transport.Conn, stream *frames.Stream, limit int) {
	o.conn, o.limit, o.wake = conn, limit, make(chan struct{}, 1)
	o.room.L = &o.mu
	if stream == nil {
		return
	}
	o.added = stream.Out.Written()
	if !stream.HasValve && stream.Out.CanTry() {
		o.direct = stream.Out
	}
}

func (o *outbox) size() (frames, bytes int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.frames, o.bytes
}

func (o *outbox) total() uint64 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.added
}

// add queues frame, and returns how many bytes wait. The frame belongs to owner, unless owner is nil. The error is a *SlowPeerError.
func (o *outbox) add(frame []byte, owner Owner) (bytes int, err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.state != outboxOpen {
		return 0, nil
	}
	if owner != nil {
		o.owned = append(o.owned, ownedFrame{&frame[0], owner})
	}
	o.queue = append(o.queue, frame)
	o.frames++
	o.bytes += len(frame)
	o.added += uint64(len(frame))
	if isFair := o.count(); o.bytes > o.limit || !isFair {
		err = &transport.SlowPeerError{Queued: o.bytes, Limit: o.limit, IsUnfair: !isFair}
	}
	return o.bytes, err
}

// end makes run end our side of the connection when the queue is written.
func (o *outbox) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.state == outboxOpen {
		o.state = outboxEnding
		o.wakeWriter()
	}
}

// close drops the queue, and ends run.
func (o *outbox) close() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.state = outboxOver
	o.drop()
	o.room.Broadcast()
	o.wakeWriter()
}

func (o *outbox) awaitRoom(ctx context.Context, limit int) bool {
	defer context.AfterFunc(ctx, func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.room.Broadcast()
	})()
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.state != outboxOver && o.bytes >= limit {
		if ctx.Err() != nil {
			return false
		}
		o.room.Wait()
	}
	return true
}

func (o *outbox) wakeWriter() {
	select {
	case o.wake <- struct{}{}:
	default: // It was woken, and has not run yet.
	}
}

// wakeIfDueLocked wakes the writing goroutine if it has something to do. The caller must hold o.mu.
func (o *outbox) wakeIfDueLocked() {
	if len(o.queue) > 0 || o.state != outboxOpen {
		o.wakeWriter()
	}
}

// flush writes what the connection takes at once.
func (o *outbox) flush() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.isWriting {
		return // The goroutine that writes looks at the queue again.
	}
	for range maxFlushes {
		if o.direct == nil || o.state != outboxOpen || len(o.queue) == 0 || !o.writeLocked(o.direct.Try) {
			break
		}
	}
	o.wakeIfDueLocked()
}

// run writes what flush leaves, and blocks while the peer does not read. When nothing more is written, it returns why writing has failed,
// or nil.
func (o *outbox) run() (failure error) {
	write := func(frames [][]byte) (rest [][]byte, err error) { return nil, o.conn.WriteFrames(frames) }
	for isOver := false; !isOver; {
		<-o.wake
		o.awaitMore()
		o.mu.Lock()
		if !o.isWriting { // Otherwise flush wakes this goroutine once more.
			o.writeLocked(write)
			o.wakeIfDueLocked()
		}
		isOver, failure = o.state == outboxOver, o.failure
		o.mu.Unlock()
	}
	return failure
}

// awaitMore lets other goroutines run while they add frames to the queue. One write for many frames costs far less than one for each.
func (o *outbox) awaitMore() {
	for had := -1; ; {
		o.mu.Lock()
		n := len(o.queue)
		o.mu.Unlock()
		if n <= had || n > batchFrames {
			return
		}
		had = n
		runtime.Gosched()
	}
}

// writeLocked takes the queue and writes it by write, which returns the frames that the connection does not take now. The caller must hold
// o.mu, which is free during write.
func (o *outbox) writeLocked(write func([][]byte) (rest [][]byte, err error)) (isDone bool) {
	defer o.recoverLocked()
	batch, isLast := o.queue, o.state == outboxEnding
	o.queue, o.spare, o.isWriting = o.spare, nil, true
	rest, err := o.writeBatch(write, batch, isLast)
	o.isWriting = false
	o.written(batch, rest)
	if err != nil || isLast {
		o.state, o.failure = outboxOver, err
	}
	if o.state == outboxOver {
		o.drop()
	}
	o.room.Broadcast()
	return len(rest) == 0
}

// writeBatch releases o.mu while it uses the connection, and holds it again even after a panic.
func (o *outbox) writeBatch(write func([][]byte) ([][]byte, error), batch [][]byte, isLast bool) (rest [][]byte, err error) {
	o.mu.Unlock()
	defer o.mu.Lock()
	if len(batch) > 0 {
		rest, err = write(batch)
	}
	if err == nil && isLast {
		_ = o.conn.CloseWrite() // An error has no consequence: reading ends by itself, or after CloseGrace.
	}
	return rest, err
}

// recoverLocked ends all writing after a panic. The frames' memory isn't reused, because the connection may still refer to it.
func (o *outbox) recoverLocked() {
	if reason := recover(); reason != nil {
		o.state, o.failure, o.isWriting = outboxOver, newPanicError(reason), false
		o.queue, o.frames, o.bytes = nil, 0, 0
		o.count()
		o.room.Broadcast()
	}
}

// written keeps the memory of the frames of batch that were written, and returns the others, which are rest, to the queue.
func (o *outbox) written(batch, rest [][]byte) {
	done := len(batch) - len(rest)
	if len(rest) > 0 { // It shares the memory of batch.
		batch = batch[:done:done]
	}
	o.uncount(batch)
	for i, frame := range batch {
		if !o.endOwned(frame) {
			pool.Give(frame)
		}
		batch[i] = nil
	}
	if cap(batch) <= maxSpare {
		o.spare = batch[:0]
	}
	if len(rest) > 0 {
		o.queue = append(rest, o.queue...)
	}
}

// endOwned tells the owner of a frame that the frame was written. It reports false if the frame has no owner.
func (o *outbox) endOwned(frame []byte) bool {
	if len(o.owned) == 0 || o.owned[0].first != &frame[0] { // They are written in order.
		return false
	}
	o.owned[0].owner.Written()
	o.owned = slices.Delete(o.owned, 0, 1)
	return true
}

// drop drops the queued frames.
func (o *outbox) drop() {
	o.uncount(o.queue)
	o.queue = nil
}

// uncount records that frames do not wait any more.
func (o *outbox) uncount(frames [][]byte) {
	o.frames -= len(frames)
	for _, frame := range frames {
		o.bytes -= len(frame)
	}
	o.count()
}

// count counts the queue in the share of the peer. It returns false if that is more than the peer may have.
func (o *outbox) count() (isFair bool) {
	bytes := o.bytes
	if bytes <= uncounted {
		bytes = 0
	}
	more := bytes - o.counted
	isFair = more <= 0 || o.share.Fits(more)
	o.share.Add(more)
	o.counted = bytes
	return isFair
}
