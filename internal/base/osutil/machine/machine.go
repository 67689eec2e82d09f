package machine

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
)

// A Machine runs one program under test, from its start until it stops or crashes.
type Machine struct {
	sockets    Sockets  // nil means real ones
	timeline   Timeline // nil outside a simulation
	hasCrashed atomic.Bool
	skew       atomic.Int64          // see SkewClock
	drift      atomic.Pointer[drift] // see DriftClock

	isFailureNoticed atomic.Bool

	mu      sync.Mutex // guards the fields below
	onCrash []func()
	held    []func() // hooks that came due after the crash
	isOver  bool     // RunHeld was called
}

// New returns a machine with the given sockets. nil means real ones.
func New(s Sockets) *Machine { return &Machine{sockets: s} }

// Logger returns a logger that places its user on m. It writes to log until m crashes.
func (m *Machine) Logger(log *slog.Logger) *slog.Logger {
	h := log.Handler()
	if other, ok := h.(handler); ok {
		h = other.Handler
	}
	return slog.New(handler{h, m})
}

// of returns the machine of a logger, or nil. log may be nil.
func of(log *slog.Logger) *Machine {
	if log == nil {
		return nil
	}
	h := log.Handler()
	if wrapper, ok := h.(interface{ Uncut() slog.Handler }); ok { // see syncutil.CutLong
		h = wrapper.Uncut()
	}
	own, _ := h.(handler)
	return own.machine
}

type handler struct {
	slog.Handler
	machine *Machine
}

func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return !h.machine.hasCrashed.Load() && h.Handler.Enabled(ctx, level)
}

// Skipped passes on a record that syncutil.LimitRepeats has left out.
func (h handler) Skipped(r slog.Record) {
	if counter, ok := h.Handler.(interface{ Skipped(slog.Record) }); ok {
		counter.Skipped(r)
	}
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(attrs), h.machine}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.machine}
}

// Crash holds back all later hooks. Goroutines can't be killed, so the caller must then close the program, and call
// Reclaim.
func (m *Machine) Crash() { m.hasCrashed.Store(true) }

// HasCrashed reports whether Crash was called.
func (m *Machine) HasCrashed() bool { return m.hasCrashed.Load() }

// HasCrashed reports whether the user of a logger has crashed.
func HasCrashed(log *slog.Logger) bool {
	m := of(log)
	return m != nil && m.HasCrashed()
}

// OnCrash registers f to free what the operating system would free after a crash, such as a file lock.
func OnCrash(log *slog.Logger, f func()) {
	m := of(log)
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.onCrash = append(m.onCrash, f)
}

// Reclaim calls the functions of OnCrash.
func (m *Machine) Reclaim() {
	m.mu.Lock()
	all := m.onCrash
	m.onCrash = nil
	m.mu.Unlock()
	for _, f := range all {
		f()
	}
}

// Unheld is embedded by Vatwork's own servers whose Shutdown has to run after a crash, too, because Reclaim waits for it.
type Unheld struct{}

func (Unheld) unheld() {}

// Hook wraps f, a function that a crash would skip, such as the Shutdown method of owner. After a crash, the result
// only queues f for RunHeld. owner may be nil.
func Hook(log *slog.Logger, owner any, f func()) func() {
	m := of(log)
	if m == nil {
		return f
	}
	if _, ok := owner.(interface{ unheld() }); ok {
		return f
	}
	return func() {
		if !m.hold(f) {
			f()
		}
	}
}

func (m *Machine) hold(f func()) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.hasCrashed.Load() || m.isOver {
		return false
	}
	m.held = append(m.held, f)
	return true
}

// RunHeld starts the hooks that the crash has held back. Call it when the test is over: hooks may have goroutines to stop.
func (m *Machine) RunHeld() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range m.held {
		go func() {
			defer func() { _ = recover() }() // The program is long dead, and its hook may find anything closed.
			f()
		}()
	}
	m.held, m.isOver = nil, true
}
