// Package transport connects vats. It has their identities, their connections, and the framing of
// messages. A program makes a [Network] and passes it to vat.New:
//
//	key, err := transport.LoadIdentity("alice.pem") // makes the file if it does not exist
//	...
//	network, err := transport.ListenTLS("127.0.0.1:0", key, transport.Config{Name: "alice"})
//
// [NewMemory] connects the vats of one process without sockets, and [ListenPlain] makes a network without TLS, for a
// single machine. docs/wire.md and vatnet.capnp describe what vats exchange besides rpc.capnp.
//
// Declarations that are marked "Not for programs", such as [Actor] and its messages, are exported only because other
// packages of Vatwork need them.
//
// # Identity
//
// The id of a vat ([VatID]) is its Ed25519 public key. With [ListenTLS], both sides prove their ids. A
// dialer that reaches the wrong vat gets a [*WrongVatError], and does not reveal its own id. With
// [ListenPlain] and [Memory], ids are names that nothing proves. They never equal the id of a key.
//
// Config.Admit decides which vats may connect, and which may be dialed. A refused vat gets the reason,
// and the refusal is logged with its id.
//
// # Errors and bounds
//
// A peer's fault is a typed error: [*FrameError], [*HelloError], [*HandshakeError], [*WrongVatError],
// [*SlowPeerError]. No fault costs more than [Limits] allow. Memory is allocated when bytes arrive, not when
// a peer announces them, and the queue for a peer that does not read is bounded. Reading returns io.EOF
// after a clean end, io.ErrUnexpectedEOF if the connection breaks within a frame, or if TLS ends without
// close_notify, and net.ErrClosed if we closed it.
//
// Strangers cannot keep others out by opening connections. Limits.MaxHandshakes bounds the pending
// connections: beyond it, a new one replaces the oldest one from the busiest address. Config.KnownAddress
// keeps half of the slots for members. A listener sends its hello when a connection can no longer be
// replaced. If the connection ends before that, [Network].Dial tries again, and finally fails with
// [*NoHelloError].
//
// After the handshake, a frame may take any time to arrive, because links can be slow. Its bytes count in the peer's
// share of vat.Limits.PeerBytes, and it does not keep an unused session beyond vat.Limits.Idle.
//
// A [Memory] is unbounded, because its peers belong to the same program: any number of frames can wait to be read. The
// test tools [Link] and [Valve] can also hold back any number.
//
// # Where things are
//
// Start with conn.go: a [Network] makes each [Conn]. Over sockets, network.go, dial.go and accept.go do that, tls.go proves the ids,
// hello.go exchanges the hellos, and frame.go reads and writes messages. An [Actor] runs a connection for a session: read.go reads, and
// outbox.go writes. memory.go has the network without sockets, and valve.go is for tests.
package transport
