package systems

import (
	"context"
	"errors"
	"io"
	"strings"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/transport"
)

// Idle opens n connections to a server. They hold its object until the result is closed.
func (s *System) Idle(ctx context.Context, t Transport, addr string, n int) (*Server, error) {
	all, err := Hold(n, func() (io.Closer, error) {
		if s == Vatwork {
			return openSession(ctx, t, addr)
		}
		return s.Dial(ctx, t, addr)
	})
	return &Server{Close: all.Close}, err
}

// openSession asks a vat for its object. It writes and reads the messages itself, because a thousand vats would take most of a gigabyte, and half a
// minute.
func openSession(ctx context.Context, t Transport, addr string) (io.Closer, error) {
	msg, seg := capnp.NewSingleSegmentMessage(nil)
	root, err := rpc.NewRootMessage(seg)
	if err == nil {
		_, err = root.NewBootstrap() // question 0
	}
	if err != nil {
		return nil, err
	}
	frame, err := msg.Marshal()
	if err != nil {
		return nil, err
	}
	network, err := vatwork{}.network(t)
	if err != nil {
		return nil, err
	}
	id, at, _ := strings.Cut(addr, "|")
	conn, err := network.Dial(ctx, transport.VatID(id), []string{at})
	if err != nil {
		return nil, errors.Join(err, network.Close())
	}
	session := Held[io.Closer]{conn, network}
	if err = conn.WriteFrames([][]byte{frame}); err == nil {
		_, err = conn.ReadFrame() // the Return
	}
	if err != nil {
		return nil, errors.Join(err, session.Close())
	}
	return session, nil
}
