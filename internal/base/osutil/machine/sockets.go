package machine

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
)

// Sockets replace those of the operating system. Networks and addresses are as in package net.
type Sockets interface {
	Listen(network, address string) (net.Listener, error)
	Dial(ctx context.Context, network, address string) (net.Conn, error)
}

// SocketsOf returns the simulated sockets for the user of a logger, or nil if it uses real ones. log may be nil.
func SocketsOf(log *slog.Logger) Sockets {
	m := of(log)
	if m == nil {
		m = of(DefaultLogger())
	}
	if m == nil {
		return nil
	}
	return m.sockets
}

// Dial connects to an address for the user of a logger. log may be nil.
func Dial(ctx context.Context, log *slog.Logger, network, address string) (net.Conn, error) {
	if s := SocketsOf(log); s != nil {
		return s.Dial(ctx, network, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

var (
	defaults    sync.Map     // loggers by bubble
	simulations atomic.Int64 // entries in defaults
)

// DefaultLogger returns slog.Default, unless the caller is in a simulation: see SetDefault.
func DefaultLogger() *slog.Logger {
	if simulations.Load() > 0 {
		if log, ok := defaults.Load(Bubble()); ok {
			return log.(*slog.Logger)
		}
	}
	return slog.Default()
}

// SetDefault gives the sockets of log's Machine to all code in the caller's synctest bubble whose logger has no Machine,
// until end is called.
func SetDefault(log *slog.Logger) (end func()) {
	bubble := Bubble()
	defaults.Store(bubble, log)
	simulations.Add(1)
	return func() {
		simulations.Add(-1)
		defaults.Delete(bubble)
	}
}

// IsSimulated reports whether the caller is in a simulation. Its crashes keep what was written to files, so syncing them
// would only cost real time.
func IsSimulated() bool {
	if simulations.Load() == 0 {
		return false
	}
	_, ok := defaults.Load(Bubble())
	return ok
}

// Bubble returns the ID of the caller's synctest bubble, or "" if it is in none.
func Bubble() string {
	var trace [128]byte
	return BubbleOf(trace[:runtime.Stack(trace[:], false)])
}

// BubbleOf is like Bubble, for the stack trace of any goroutine. Only its header tells, as in
// "goroutine 7 [running, synctest bubble 1]:".
func BubbleOf(trace []byte) string {
	header, _, _ := bytes.Cut(trace, []byte("\n"))
	_, rest, _ := bytes.Cut(header, []byte("synctest bubble "))
	return string(rest[:len(rest)-len(bytes.TrimLeft(rest, "0123456789"))])
}
