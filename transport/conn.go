package transport

import (
	"context"

	"capnproto.org/go/capnp/v3"
)

// A Conn is an authenticated connection on which both hellos have been exchanged. It carries frames
// in the standard stream framing, and each has one message of rpc.capnp. Frames arrive once, and in
// the order of writing, until the connection ends. If it breaks, the last ones may be missing.
//
// States: open; write side closed (CloseWrite); closed (Close, or an error). It never goes back.
type Conn interface {
	// Local returns the hello of this side, and Peer the hello of the other side. The ID of the peer
	// is proven over TLS, and only claimed in plain mode. Its Features are the ones that both sides
	// have.
	Local() Hello
	Peer() Hello

	// RemoteAddr returns the address of the other end, as "tcp!127.0.0.1:4711" or
	// "unix!/run/vat.sock". Only the address of a dialed connection can be dialed again: for an
	// accepted connection, it has the port from which the peer dialed.
	RemoteAddr() string

	// Limits returns the limits in the configuration of the network, for NewActor.
	Limits() Limits

	// WriteFrames sends encoded messages, in one write if the medium allows that. One goroutine at
	// a time may call it. It blocks while the peer does not read, and borrows frames. After an
	// error the connection is unusable.
	WriteFrames(frames [][]byte) error

	// ReadFrame returns the next message, which the caller owns. One goroutine at a time may call it.
	// Errors: io.EOF at a clean end, *FrameError for bytes that are not an acceptable frame,
	// net.ErrClosed after Close, and otherwise the error that broke the connection
	// (io.ErrUnexpectedEOF within a frame). After a *FrameError nobody knows where the next frame
	// begins: the next call drops all bytes, and returns when the connection ends.
	ReadFrame() (*capnp.Message, error)

	// CloseWrite tells the peer that no more frames follow. Reading still works. Only the goroutine
	// that writes may call it.
	CloseWrite() error

	// Close ends both directions and unblocks ReadFrame and WriteFrames, which then fail. Any
	// goroutine may call it, any number of times.
	Close() error
}

// A Network makes connections of one kind: TLS or plain, over sockets, or in memory. All methods may be
// called from any goroutine.
type Network interface {
	// LocalID returns the id of the vat that this network belongs to.
	LocalID() VatID

	// LocalName returns Config.Name.
	LocalName() string

	// Sign returns a signature of message by that vat, or nil if it has no key. Forwarded contacts
	// need it. See [Identity.Sign] for how the message must begin.
	Sign(message []byte) []byte

	// Dial connects to peer, at the first of addrs that answers. It does not dial a peer that
	// Config.Admit refuses: the error is a *RefusedError. Otherwise the error joins the errors of all
	// addresses. If the wrong vat answers at an address, its error is a *WrongVatError. If the peer
	// ends the connection before its hello, Dial tries the address again for about 3 s, and then
	// fails with *NoHelloError.
	//
	// ctx bounds Dial. At each address, Limits.HandshakeTimeout bounds the time until the connection
	// is accepted, and then the time of the handshake. A handshake also gets at most an equal share
	// of the time that ctx leaves. If an address does not accept the connection at once, Dial tries
	// the next one in parallel.
	Dial(ctx context.Context, peer VatID, addrs []string) (Conn, error)

	// Accept returns the next connection whose handshake is done, blocking until there is one. A slow or
	// hostile peer does not hold it up: see Limits. It fails with net.ErrClosed after Close, and only
	// then.
	Accept() (Conn, error)

	// Addrs returns the addresses to advertise, as "tcp!127.0.0.1:4711" or "unix!/run/vat.sock".
	// There are none if the network does not listen.
	Addrs() []string

	// Close stops listening, and closes connections that Accept has not returned. Other connections
	// stay open. Close returns when all goroutines of the network have ended. It may be called
	// again.
	Close() error
}
