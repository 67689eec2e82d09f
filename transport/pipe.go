package transport

import (
	"bytes"
	"net"
	"slices"
	"time"
)

// A pipe is the queue of a Valve for one direction of one connection.
//
// Whether an item is held is decided when it is written: Hold only affects later items. An item
// leaves the queue when it is neither held nor delayed, and all items before it have left. One
// goroutine at a time writes items to the sink, so they keep their order without a lock around the
// writing.
type pipe struct {
	valve *Valve
	sink  sink

	// valve.mu guards what follows.
	queue    []*item
	ended    bool  // the end of writing was queued: nothing may follow
	draining bool  // a goroutine writes to the sink
	err      error // why nothing more is written to the sink
}

// A sink gets what leaves a pipe.
type sink interface {
	WriteFrames(frames [][]byte) error
	CloseWrite() error
}

// An item is a frame, or with a nil frame the end of writing.
type item struct {
	frame         []byte
	held, delayed bool
}

// write queues copies of frames, and drains the queue.
func (l *pipe) write(frames [][]byte) error {
	for _, frame := range frames {
		if len(frame) == 0 {
			continue // nothing to write, and a nil frame would mean the end
		}
		if err := l.push(bytes.Clone(frame)); err != nil {
			return err
		}
	}
	return l.drain()
}

// closeWrite queues the end of writing. Hold and Delay treat the end like a frame, but their
// predicates are not called for it.
func (l *pipe) closeWrite() error {
	if err := l.push(nil); err != nil {
		return err
	}
	return l.drain()
}

// push adds an item to the queue.
func (l *pipe) push(frame []byte) error {
	v := l.valve
	v.mu.Lock()
	defer v.mu.Unlock()
	if l.err != nil {
		return l.err
	}
	if l.ended {
		return net.ErrClosed
	}
	if l.ended = frame == nil; !l.ended {
		v.judgeLocked(frame)
	}
	it := &item{frame, v.held, v.delaying && v.delay > 0}
	l.queue = append(l.queue, it)
	if it.delayed {
		time.AfterFunc(v.delay, func() {
			v.mu.Lock()
			it.delayed = false
			v.mu.Unlock()
			_ = l.drain() // The next write returns the error.
		})
	}
	return nil
}

// drain writes the items that may leave to the sink. It returns why the pipe is broken, or nil. If
// another goroutine is draining already, it writes them.
func (l *pipe) drain() error {
	mu := &l.valve.mu
	mu.Lock()
	defer mu.Unlock()
	if l.draining {
		return l.err
	}
	l.draining = true
	defer func() { l.draining = false }()
	for l.err == nil {
		frames, end := l.takeReady()
		if frames == nil && !end {
			return nil
		}
		mu.Unlock()
		var err error
		if end {
			err = l.sink.CloseWrite()
		} else {
			err = l.sink.WriteFrames(frames)
		}
		mu.Lock()
		if err != nil && l.err == nil {
			l.err, l.queue = err, nil
		}
		if err != nil || end {
			l.valve.forget(l)
		}
	}
	return l.err
}

// takeReady removes the first frames of the queue that may leave, or the end of writing if that
// comes first.
func (l *pipe) takeReady() (frames [][]byte, end bool) {
	for _, it := range l.queue {
		if it.held || it.delayed || it.frame == nil && frames != nil {
			break
		}
		if it.frame == nil {
			l.queue = nil
			return nil, true
		}
		frames = append(frames, it.frame)
	}
	l.queue = slices.Delete(l.queue, 0, len(frames))
	return frames, false
}

// breakOff drops the queued items. Later writes fail with err. The caller must hold valve.mu.
func (l *pipe) breakOff(err error) {
	if l.err == nil {
		l.err = err
	}
	l.queue = nil
	l.valve.forget(l)
}
