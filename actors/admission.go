package actors

import (
	"fmt"

	"capnproto.org/go/capnp/v3/exc"
)

// Admission bounds the calls on an object that wait or run. Further calls fail as exc.Overloaded at once. Streaming calls don't count,
// because flow control slows their callers down.
type Admission struct {
	Calls int    // 0 means 1,024
	Bytes uint64 // the size of the parameters of these calls; 0 means 64 MiB
}

// The defaults of Admission.
const (
	defaultCalls = 1024     // calls that run or wait, except for streaming ones, for each object of vat.Spawn (see vat.Admitting); beyond: overloaded
	defaultBytes = 64 << 20 // bytes of their parameters (see vat.Admitting); beyond: overloaded
)

// Admission returns how many calls may wait for the object.
func (h *Host) Admission() Admission { return h.settings.admission }

// Admit counts a call for Admission, with the size of its parameters. It returns an error if there are too many.
func (h *Host) Admit(bytes int) error {
	size := int64(bytes)
	h.open.Add(1)
	calls, all := h.calls.Add(1), h.bytes.Add(size)
	limit := h.settings.admission
	if calls > int64(limit.Calls) || all > int64(limit.Bytes) {
		h.Answered(bytes)
		return exc.New(exc.Overloaded, "", fmt.Sprintf("%s: %d calls with %d bytes wait: Admission allows %d with %d",
			h.Name(), calls-1, all-size, limit.Calls, limit.Bytes))
	}
	return nil
}

// Answered undoes Admit when a call is answered.
func (h *Host) Answered(bytes int) {
	h.bytes.Add(-int64(bytes))
	h.calls.Add(-1)
	h.Streamed()
}

// Stream is like Admit, for a streaming call. Admission doesn't limit these, so it never fails.
func (h *Host) Stream() { h.open.Add(1) }

// Streamed undoes Stream when the call is answered.
func (h *Host) Streamed() {
	if h.open.Add(-1) == 0 && h.closing.Load() {
		go h.End(nil) // The caller may hold a lock.
	}
}

// Close ends the object when all accepted calls have been answered. It does not wait.
func (h *Host) Close() {
	h.closing.Store(true)
	if h.open.Load() == 0 {
		go h.End(nil)
	}
}
