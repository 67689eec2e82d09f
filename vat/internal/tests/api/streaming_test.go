package api

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

func write(ctx context.Context, p testapi.Probe, n uint32) error {
	return p.Write(ctx, func(p testapi.Probe_write_Params) error { p.SetN(n); return nil })
}

// TestStreaming makes streaming calls until one fails. Later calls fail with the same error.
func TestStreaming(t *testing.T) {
	inWorld(t, func(w *world) {
		bob := w.at("alice").reach("bob")
		for n := range uint32(1000) {
			if err := write(w.Context(), bob, n+1); err != nil {
				w.Fatalf("Write(%d) = %v", n+1, err)
			}
		}
		if err := bob.WaitStreaming(); err != nil {
			w.Errorf("WaitStreaming() = %v", err)
		}
		w.at("bob").object.wantNotes(w, 1000)
		if err := write(w.Context(), bob, 0); err != nil {
			w.Errorf("Write(0) = %v before it was answered", err)
		}
		w.wantError("WaitStreaming()", bob.WaitStreaming(), exc.Overloaded, "nothing written")
		w.wantError("Write() after one has failed", write(w.Context(), bob, 1), exc.Overloaded, "nothing written")
	}, "alice", "bob")
}

// A window is a flow limiter that counts calls. Its capacity is the limit of open calls.
type window chan struct{}

func (w window) StartMessage(ctx context.Context, _ uint64) (gotResponse func(), err error) {
	select {
	case w <- struct{}{}:
		return func() { <-w }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (window) Release() {}

// TestStreamingWindow makes streaming calls that get no answer. They wait when the window is full.
func TestStreamingWindow(t *testing.T) {
	const size, writes = 3, 100
	inWorld(t, func(w *world) {
		bob := w.at("alice").connected("bob")
		full := make(window, size)
		bob.SetFlowLimiter(full)
		w.link("bob", "alice").Hold()
		written := make(chan error, writes)
		go func() {
			defer close(written)
			for n := range uint32(writes) {
				written <- write(w.Context(), bob, n+1)
			}
		}()
		synctest.Wait()
		if n := len(written); n != size {
			w.Errorf("%d calls did not wait, want %d", n, size)
		}
		w.link("bob", "alice").Free()
		for err := range written {
			if err != nil {
				w.Errorf("Write() = %v", err)
			}
		}
		if err := bob.WaitStreaming(); err != nil {
			w.Errorf("WaitStreaming() = %v", err)
		}
		w.at("bob").object.wantNotes(w, writes)
		synctest.Wait()
		if n := len(full); n != 0 {
			w.Errorf("%d calls are in the window in the end, want none", n)
		}
	}, "alice", "bob")
}

// TestStreamingFast makes more streaming calls than the host takes at a time. They wait, at most
// until their context ends. Calls of other methods do not wait.
func TestStreamingFast(t *testing.T) {
	const calls, writes = 128, 1000
	inWorld(t, func(w *world) {
		few := func(cfg *vat.Config, _ *transport.Config) { cfg.Limits.Calls = calls }
		w.start("alice", few)
		w.start("bob", few)
		bob := w.at("alice").connected("bob")
		w.link("bob", "alice").Hold()
		written := make(chan error, writes)
		go func() {
			defer close(written)
			for n := range uint32(writes) {
				written <- write(w.Context(), bob, n+1)
			}
		}()
		synctest.Wait()
		if n := len(written); n != calls/16 {
			w.Errorf("%d calls did not wait, want %d", n, calls/16)
		}
		_, release := bob.Echo(w.Context(), nil) // does not wait
		release()
		ctx, cancel := context.WithTimeout(w.Context(), time.Second)
		defer cancel()
		other := bob.AddRef() // has errors of its own
		defer other.Release()
		if err := write(ctx, other, 1); err != nil {
			w.Errorf("Write() = %v before it was answered", err)
		}
		w.wantError("WaitStreaming() after a deadline", other.WaitStreaming(), exc.Failed, context.DeadlineExceeded.Error())
		w.link("bob", "alice").Free()
		for err := range written {
			if err != nil {
				w.Errorf("Write() = %v", err)
			}
		}
		if err := bob.WaitStreaming(); err != nil {
			w.Errorf("WaitStreaming() = %v", err)
		}
		w.at("bob").object.wantNotes(w, writes)
	})
}

// TestStreamingReleased releases the last reference while streaming calls are on their way.
func TestStreamingReleased(t *testing.T) {
	inWorld(t, func(w *world) {
		bob := w.at("alice").connected("bob")
		w.link("alice", "bob").Hold()
		for n := range uint32(1000) {
			if err := write(w.Context(), bob, n+1); err != nil {
				w.Fatalf("Write(%d) = %v", n+1, err)
			}
		}
		bob.Release()
		w.link("alice", "bob").Free()
		synctest.Wait()
		w.at("bob").object.wantNotes(w, 1000)
	}, "alice", "bob")
}
