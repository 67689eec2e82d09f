package host

import (
	"context"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/internal/base/errcode"
)

// Recv runs a call after those before it, or rejects it. It does not block.
func (h *Host) Recv(ctx context.Context, r capnp.Recv) {
	size := 0
	if msg := r.Args.Message(); msg != nil {
		n, _ := msg.TotalSize()
		size = int(n)
	}
	if err := h.Admit(size); err != nil {
		r.Reject(err)
		return
	}
	run := func(ctx context.Context, c *server.Call) error {
		defer h.Answered(size)
		if err := context.Cause(ctx); err != nil {
			return &exc.Exception{Type: exc.Failed, Cause: errcode.Errorf("call canceled by its caller: %v", err)}
		}
		return h.Call(context.WithValue(ctx, callKey{}, c), r.Method)
	}
	if q, ok := h.Queue().(*served); !ok || !q.add(ctx, r, run) {
		h.Answered(size)
		r.Reject(h.Err())
	}
}

// callKey is the context key of the *server.Call of a method.
type callKey struct{}

// served is the Queue of hosts that get their calls by Recv: a server of go-capnp.
type served struct {
	*server.Server
	h *Host
}

func newServed(h *Host) *served { return &served{server.New(nil, nil, nil), h} }

// add adds a call that f runs. It returns false if the object has ended.
func (q *served) add(ctx context.Context, r capnp.Recv, f func(context.Context, *server.Call) error) bool {
	q.h.mu.Lock()
	defer q.h.mu.Unlock()
	if q.h.errLocked() != nil {
		return false
	}
	q.HandleUnknownMethod = func(m capnp.Method) *server.Method { return &server.Method{Method: m, Impl: f} }
	q.Server.Recv(ctx, r)
	return true
}

// Do implements Queue.
func (q *served) Do(f func()) {
	r := capnp.Recv{ReleaseArgs: func() {}, Returner: new(capnp.StructReturner)}
	if !q.add(context.Background(), r, func(context.Context, *server.Call) error { f(); return nil }) {
		f()
	}
}

// Blocked implements Queue.
func (*served) Blocked() time.Duration { return 0 }

// Busy implements Queue.
func (*served) Busy() string { return "" }
