package framer

import (
	"errors"

	"github.com/vatwork/vatwork/transport"
)

// A BatchUpcall is an Upcall that handles the frames of one read together.
type BatchUpcall interface {
	Upcall

	// Pause is called after a read's last Frame, because the next may not have arrived, and after every 128 frames. It
	// returns false if it handed reading over to another goroutine, which calls ReadOn.
	Pause() (isReading bool)
}

// maxBatch is the most frames before a Pause. With fewer, the answers need more writes. With more,
// the peer waits longer for the first answer, and has nothing to do meanwhile.
const maxBatch = 128

// ReadOn reads until the connection closes or BatchUpcall.Pause returns false. The goroutine that takes over from Pause
// calls it.
func (a *Actor) ReadOn() {
	err := a.read()
	if err == nil {
		return // Another goroutine has taken over the reading.
	}
	defer a.goroutines.Done()
	if a.stream != nil {
		a.stream.In.GiveBack()
	}
	a.up.Closed(a.reason(err))
	if _, isBad := errors.AsType[*transport.FrameError](err); isBad {
		_ = a.discardRest() // The session has already failed.
	}
	a.directionEnded(nil)
}

// discardRest drops what the peer sends after a *FrameError, because it may read our Abort only when it has sent everything.
func (a *Actor) discardRest() (err error) {
	defer recoverInto(&err)
	_, err = a.conn.ReadFrame()
	return err
}

// read passes frames to the Upcall until there are no more, and returns the reason. It returns nil if
// another goroutine has taken over the reading.
func (a *Actor) read() error {
	batches, _ := a.up.(BatchUpcall)
	for {
		if err := a.readBatch(); err != nil {
			return err
		}
		if batches != nil && !batches.Pause() {
			return nil
		}
	}
}

// reason returns why reading has ended: the reason why the actor closed the connection, if it
// has, or else err. It never hides a panic.
func (a *Actor) reason(err error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.cause != nil && !isPanic(err) {
		return a.cause
	}
	return err
}

// readBatch passes frames to the Upcall until the next one may not be there yet.
func (a *Actor) readBatch() (err error) {
	defer recoverInto(&err)
	for frames := 1; ; frames++ {
		msg, err := a.conn.ReadFrame()
		if err != nil {
			return err
		}
		if !a.getsHeartbeats || !isHeartbeat(msg) {
			a.up.Frame(msg)
		}
		if a.stream == nil || !a.stream.In.IsReady() || frames == maxBatch {
			return nil
		}
	}
}

// IsStream reports whether the connection is a stream, and not in memory. Each write to a stream wakes the
// peer, which costs more than the frames do.
func (a *Actor) IsStream() bool { return a.stream != nil }

// Received returns how many bytes have arrived, if the connection is a stream. It grows while a large frame arrives.
func (a *Actor) Received() uint64 {
	if a.stream == nil {
		return 0
	}
	return a.stream.In.Received()
}

// TakePassed returns the bytes charged to the share (see SetShare) for frames since the last call. Upcall.Frame calls
// it, and releases them once the frames are handled.
func (a *Actor) TakePassed() (bytes int) {
	if a.stream == nil {
		return 0
	}
	return a.stream.In.TakePassed()
}
