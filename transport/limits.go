package transport

import (
	"cmp"
	"time"
)

// Limits bound the memory and the time that a peer can cost. Each comment says what the limit counts, what happens beyond
// it, and the default, which zero means.
type Limits struct {
	MaxMessageBytes int    // bytes in a frame, including its header; beyond: a *FrameError, before anything is allocated. 64 MiB
	MaxSegments     int    // segments of a frame; beyond: a *FrameError. 512
	TraverseBytes   uint64 // bytes read from one message; beyond: reading fails. 64 MiB
	MaxDepth        uint   // pointer nesting depth (capnp.Message.DepthLimit); beyond: reading fails. 64

	HandshakeTimeout time.Duration // time from connecting to the end of the hello, per dialed address; beyond: the connection is closed. 10s

	// MaxHandshakes counts the connections before that message and those after it separately. Silent peers do not keep others out.
	MaxHandshakes int // connections that are in the handshake or waiting for Accept; beyond: a new one replaces the oldest one from the busiest address. 1,024

	// MaxQueuedBytes is the only limit of the queue, because sessions never stop reading and answering. The queue takes up to a
	// quarter more memory.
	MaxQueuedBytes int // bytes queued for a peer that does not read; beyond: the connection closes with a *SlowPeerError. 256 MiB

	CloseGrace time.Duration // time for the peer to close its side after an Abort or a failed write; beyond: the connection is closed. 1s

	// KeepAlive is the time before the system probes the other end, and between three probes. So the loss of the other machine is
	// noticed after four times KeepAlive. On Linux, a peer that takes no bytes for that long also loses its connection. A
	// negative value sends no probes, and leaves the system's own timeouts. More than nine hours count as nine.
	KeepAlive time.Duration // idle time before each keepalive probe; beyond: the connection breaks after three unanswered probes. 15s
}

// DefaultLimits returns the usual limits of Cap'n Proto, and generous timeouts.
//
// Without TraverseBytes, a small message could take long to read, because all its pointers could lead to the same bytes. For a
// message of more than a quarter of TraverseBytes, the limit is four times the size of the message. Parameters and results of
// calls have no limit unless reading them once takes more than four times their size.
func DefaultLimits() Limits {
	return Limits{
		MaxMessageBytes:  64 << 20,
		MaxSegments:      512,
		TraverseBytes:    64 << 20,
		MaxDepth:         64,
		HandshakeTimeout: 10 * time.Second,
		MaxHandshakes:    1024,
		MaxQueuedBytes:   256 << 20,
		CloseGrace:       time.Second,
		KeepAlive:        15 * time.Second,
	}
}

// withDefaults replaces zero fields by the defaults, and also negative ones, except for KeepAlive, which they switch off.
func (l Limits) withDefaults() Limits {
	d := DefaultLimits()
	return Limits{
		MaxMessageBytes:  positive(l.MaxMessageBytes, d.MaxMessageBytes),
		MaxSegments:      positive(l.MaxSegments, d.MaxSegments),
		TraverseBytes:    positive(l.TraverseBytes, d.TraverseBytes),
		MaxDepth:         positive(l.MaxDepth, d.MaxDepth),
		HandshakeTimeout: positive(l.HandshakeTimeout, d.HandshakeTimeout),
		MaxHandshakes:    positive(l.MaxHandshakes, d.MaxHandshakes),
		MaxQueuedBytes:   positive(l.MaxQueuedBytes, d.MaxQueuedBytes),
		CloseGrace:       positive(l.CloseGrace, d.CloseGrace),
		KeepAlive:        cmp.Or(l.KeepAlive, d.KeepAlive),
	}
}

// positive returns v, or normal if v is not positive.
func positive[T cmp.Ordered](v, normal T) T {
	if v <= *new(T) {
		return normal
	}
	return v
}
