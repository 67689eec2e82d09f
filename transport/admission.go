package transport

import (
	"context"
	"errors"
	"fmt"

	"capnproto.org/go/capnp/v3"
	rpc "capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/internal/base/admitctx"
	"github.com/vatwork/vatwork/internal/base/clientmark"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/syncutil"
)

// A RefusedError reports that Config.Admit refused a peer.
type RefusedError struct {
	Peer   VatID
	Reason error // the error from Admit
}

func (e *RefusedError) Error() string {
	return fmt.Sprintf("transport: %s: %v", errcode.NotAdmitted(string(e.Peer)), e.Reason)
}

func (e *RefusedError) Unwrap() error { return e.Reason }

var errAdmitPanicked = errors.New("the function Admit panicked")

// admitted asks Admit about peer. Its error is a *RefusedError.
func (c Config) admitted(ctx context.Context, peer VatID) (err error) {
	if c.Admit == nil {
		return nil
	}
	err = &RefusedError{peer, errAdmitPanicked}
	defer syncutil.LogPanic(c.Logger, "Config.Admit")
	if err := c.Admit(ctx, peer); err != nil {
		return &RefusedError{peer, errcode.Safe(err)}
	}
	return nil
}

// mayDial returns an error if the vat self cannot or must not dial peer at addrs.
func (c Config) mayDial(ctx context.Context, self, peer VatID, addrs []string) error {
	if peer == self {
		return fmt.Errorf("transport: %s is this vat itself", peer)
	}
	if len(addrs) == 0 {
		return fmt.Errorf("transport: no address of vat %s is known", peer)
	}
	return c.admitted(ctx, peer)
}

// abortFrame returns the Abort with which the vat self refuses a peer.
func abortFrame(self VatID, cause error) ([]byte, error) {
	msg, seg := capnp.NewSingleSegmentMessage(nil)
	defer msg.Release()
	root, err := rpc.NewRootMessage(seg)
	if err != nil {
		return nil, err
	}
	abort, err := root.NewAbort()
	if err != nil {
		return nil, err
	}
	abort.SetType(rpc.Exception_Type_failed)
	if err := abort.SetReason(fmt.Sprintf("vat %s: %v", self, errcode.PublicText(cause))); err != nil {
		return nil, err
	}
	if err := setCode(abort, cause); err != nil {
		return nil, err
	}
	return msg.Marshal()
}

// setCode gives an Abort the first detail of its cause, if that is a vat.ErrorCode.
func setCode(abort rpc.Exception, cause error) error {
	detailed, ok := errors.AsType[interface {
		error
		Detail() (id uint64, data []byte)
	}](cause)
	if !ok {
		return nil
	}
	id, data := detailed.Detail()
	if id != errcode.CodeID {
		return nil
	}
	details, err := abort.NewDetails(1)
	if err != nil {
		return err
	}
	details.At(0).SetDetailId(id)
	return details.At(0).SetData(data)
}

// forAdmit returns the context in which Config.Admit decides about an accepted connection. If the peer has shown a ticket, it makes
// the connection a guest.
func forAdmit(ctx context.Context, conn *streamConn) context.Context {
	conn.accepted = admitctx.Conn{Closer: conn, IsIntroduced: conn.peer.introduced}
	ctx = admitctx.WithConn(ctx, &conn.accepted)
	if conn.peer.dialsOnly {
		ctx = clientmark.WithDialsOnly(ctx)
	}
	if conn.peer.ticket != "" {
		admitctx.AsGuest(ctx).Ticket = []byte(conn.peer.ticket)
		conn.peer.ticket = "" // Hellos get into traces.
	}
	return ctx
}
