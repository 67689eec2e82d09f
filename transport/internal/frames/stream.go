package frames

import (
	"io"

	"github.com/vatwork/vatwork/internal/base/budget"
)

// A Stream has the parts of a connection over a socket, which the transport actor uses directly.
type Stream struct {
	Socket   io.ReadWriteCloser // carries the frames, so it may be a TLS connection
	In       *Reader
	Out      *Writer
	HasValve bool          // frames must go through Conn.WriteFrames, and not straight to Out
	Group    *budget.Group // of a guest; may be nil
}

// A Carrier is a transport.Conn that may have a Stream. A program's own wrapper is none, so it sees every frame.
type Carrier interface {
	// Stream returns a new Stream, or nil if the connection is in memory.
	Stream() *Stream
}
