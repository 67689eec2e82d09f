package control

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/node/datadir"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// socketName is the name of the socket in the data folder.
const socketName = "control.sock"

// IsNodeFile reports whether path is where a node keeps its socket or one of its files.
func IsNodeFile(path string) bool { return datadir.Contains(path, socketName) }

// Listen opens the control socket of the data folder, with mode 0600. It removes the socket of an
// earlier run. The caller must hold the lock of the folder.
func Listen(folder string, log *slog.Logger) (net.Listener, error) {
	path := filepath.Join(folder, socketName)
	if simulated := machine.SocketsOf(log); simulated != nil {
		return simulated.Listen("unix", osutil.ShortSocketPath(path))
	}
	if err := checkPlace(path); err != nil {
		return nil, err
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("control socket: %w", err)
	}
	at := osutil.ShortSocketPath(path)
	l, err := listen(at)
	if err != nil {
		return nil, explain(err, path)
	}
	if socket, ok := l.(*net.UnixListener); ok && at != path {
		socket.SetUnlinkOnClose(false)
		return &farListener{l, sync.OnceValue(func() error { return os.Remove(path) })}, nil
	}
	return l, nil
}

// Check returns why Listen would fail in a folder on which no node runs. The folder may be missing.
func Check(folder string) error {
	if err := checkPlace(filepath.Join(folder, socketName)); err != nil {
		return err
	}
	conn, err := Connect(context.Background(), folder)
	if _, ok := errors.AsType[*NotRunningError](err); ok {
		return nil
	}
	if err == nil {
		err = conn.Close()
	}
	return err
}

func checkPlace(path string) error {
	switch info, err := os.Lstat(path); {
	case err == nil && info.IsDir():
		return fmt.Errorf("control socket: %s is a directory: remove it", path)
	case err == nil && info.Mode().IsRegular() && info.Size() > 0:
		return fmt.Errorf("control socket: %s is a file that no node wrote: move it away", path)
	}
	return nil
}

// A farListener listens on a socket whose path is relative. The process may have changed directory when
// it closes the listener. Whoever closes it finds the socket removed, even if another goroutine was faster.
type farListener struct {
	net.Listener
	remove func() error
}

func (l *farListener) Close() error { return errors.Join(l.remove(), l.Listener.Close()) }

// explain returns the error of opening or dialing the control socket, with what to do if its path
// is too long.
func explain(err error, path string) error {
	if osutil.IsErrno(err, syscall.EINVAL) {
		return fmt.Errorf("control socket: the path %s is too long for a socket (about 100 bytes): choose a shorter one for the data directory", path)
	}
	if osutil.IsErrno(err, syscall.ENOTDIR) {
		return fmt.Errorf("%s is not a directory: want a node's data directory", filepath.Dir(path))
	}
	return fmt.Errorf("control socket: %w", err)
}

// A NotRunningError reports that no node answers on the control socket.
type NotRunningError struct {
	Folder string
	Err    error
}

func (e *NotRunningError) Error() string {
	return fmt.Sprintf("no node runs on %s: start your program, as with \"go run .\"; if a node without your objects will do, "+
		"start one with: vatnode run --name NAME --data %s; if you have just started one, its log says why it ended (%v)", e.Folder, e.Folder, e.Err)
}

func (e *NotRunningError) Unwrap() error { return e.Err }

// A Connection is a connection to the node of a data folder.
type Connection struct {
	Control Control
	Vat     *vat.Vat // has the connection
}

// retryEvery is the time between two attempts to reach a node that is not there yet.
const retryEvery = 20 * time.Millisecond

// Dial connects to the node of the data folder. If no node runs there, it retries for up to wait. ctx
// bounds everything, including the start of a node that has opened its socket but does not answer yet.
// The caller must close the connection.
func Dial(ctx context.Context, folder string, wait time.Duration) (*Connection, error) {
	for deadline := time.Now().Add(wait); ; {
		c, err := dialOnce(ctx, folder)
		if _, absent := errors.AsType[*NotRunningError](err); !absent || !time.Now().Before(deadline) {
			return c, err
		}
		select {
		case <-time.After(retryEvery):
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// Connect connects to the socket of the node of the data folder. The peer there is a vat of level 1, whose bootstrap capability
// is a [Control].
func Connect(ctx context.Context, folder string) (net.Conn, error) {
	path := filepath.Join(folder, socketName)
	conn, err := machine.Dial(ctx, nil, "unix", osutil.ShortSocketPath(path))
	if err == nil {
		return conn, nil
	}
	_, missing := os.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist), osutil.IsErrno(err, syscall.ECONNREFUSED): // A node that starts may have made the socket since.
		return nil, &NotRunningError{folder, err}
	case errors.Is(missing, fs.ErrNotExist) && !osutil.IsErrno(err, syscall.EINVAL): // Windows has no clear error for a missing socket.
		return nil, &NotRunningError{folder, missing}
	case errors.Is(err, fs.ErrPermission):
		return nil, fmt.Errorf("control socket: %w: only the user who runs the node can use it", err)
	}
	return nil, explain(err, path)
}

func dialOnce(ctx context.Context, folder string) (*Connection, error) {
	conn, err := Connect(ctx, folder)
	if err != nil {
		return nil, err
	}
	v, err := NewVat(vat.Config{})
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	kernel.Of(v).IsMember = true
	node, err := v.AttachTwoParty(conn)
	if err != nil {
		return nil, errors.Join(err, kernel.Of(v).Abort())
	}
	c := &Connection{vat.FromClient[Control](v, node), v}
	// A node opens its socket before it is ready. The first answer shows that it is ready.
	if _, err = c.Control.Status(ctx); err == nil {
		return c, nil
	}
	_ = c.Close() // It adds nothing to err.
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case exc.TypeOf(err) == exc.Disconnected:
		return nil, &NotRunningError{folder, err}
	}
	return nil, err
}

// NewVat returns a vat for a command. It listens nowhere, and calls objects over two-party connections.
func NewVat(cfg vat.Config) (v *vat.Vat, err error) {
	if cfg.Network, err = transport.ListenPlain("", "vatnode-command", transport.Config{}); err != nil {
		return nil, err
	}
	if v, err = vat.New(cfg); err != nil {
		return nil, errors.Join(err, cfg.Network.Close())
	}
	return v, nil
}

// Close ends the connection.
func (c *Connection) Close() error {
	c.Control.Release()
	return kernel.Of(c.Vat).Abort()
}
