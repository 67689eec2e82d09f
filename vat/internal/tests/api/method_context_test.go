package api

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/testutil/vaultapi"
	"github.com/vatwork/vatwork/vat"
)

// A context's error never changes, whether the deadline or the cancellation comes first, and whether or not anybody waits for it.
func TestMethodContextKeepsItsError(t *testing.T) {
	for _, caller := range []string{"alice", "bob"} {
		for _, want := range []error{context.DeadlineExceeded, context.Canceled} {
			for _, watches := range []bool{false, true} {
				inHall(t, func(h *hall) {
					kept := make(chan context.Context, 1)
					x := h.give(h.spawn("alice", "x", func(ctx context.Context, _ string) (string, error) {
						if watches {
							ctx.Done()
						}
						kept <- ctx
						time.Sleep(10 * time.Second)
						return "", nil
					}), "alice", caller)
					ctx, cancel := context.WithTimeout(h.Context(), 2*time.Second)
					defer cancel()
					if want == context.Canceled {
						time.AfterFunc(time.Second, cancel)
					}
					_, _ = x.Greet(ctx, "")
					method := <-kept
					for _, when := range []string{"at first", "after the deadline", "after the return"} {
						if synctest.Wait(); method.Err() != want {
							t.Errorf("caller %s, watched %v: Err() = %v %s, want %v", caller, watches, method.Err(), when, want)
						}
						time.Sleep(6 * time.Second)
					}
					derived, stop := context.WithCancel(method)
					defer stop()
					if derived.Err() != want {
						t.Errorf("caller %s, watched %v: a derived context has %v, want %v", caller, watches, derived.Err(), want)
					}
				}, "alice", "bob")
			}
		}
	}
}

// A method's timeout ends its tail call, even if the backend is stuck. The backend gets that deadline, and the caller's metadata.
func TestTailCallKeepsTimeout(t *testing.T) {
	for _, at := range [][2]string{{"alice", "alice"}, {"bob", "carol"}} {
		inHall(t, func(h *hall) {
			began := time.Now()
			backend := h.give(h.spawn(at[1], "backend", func(ctx context.Context, _ string) (string, error) {
				if deadline, _ := ctx.Deadline(); deadline.Sub(began) != 2*time.Second || vat.Metadata(ctx)["tenant"] != "a" {
					t.Errorf("the backend has %v, and the metadata %v", deadline.Sub(began), vat.Metadata(ctx))
				}
				time.Sleep(10 * time.Second)
				return "", nil
			}), at[1], at[0])
			desk := h.give(h.spawn(at[0], "desk", func(ctx context.Context, name string) (string, error) {
				ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
				defer cancel()
				return backend.Greet(vat.Tail(ctx), name)
			}), at[0], "alice")
			ctx, cancel := context.WithTimeout(vat.WithMetadata(h.Context(), "tenant", "a"), time.Minute)
			defer cancel()
			if _, err := desk.Greet(ctx, ""); err == nil || time.Since(began) != 2*time.Second {
				t.Errorf("%v: Greet() = %v after %v, want an error after 2s", at, err, time.Since(began))
			}
			time.Sleep(time.Minute)
		}, "alice", "bob", "carol")
	}
}

// A caller on another vat learns what its call has waited for, like a local one.
func TestRemoteCallNamesShutdown(t *testing.T) {
	onStage(t, func(tr *troupe) {
		x := tr.from("bob", tr.mustSpawn(role{name: "x", policy: actors.Policy{StopTimeout: time.Hour}}))
		tr.endings["x"] = "hang"
		_, _ = tr.tell("x", "panic")
		ctx, cancel := context.WithTimeout(tr.Context(), 5*time.Second)
		defer cancel()
		_, err := x.Greet(ctx, "")
		tr.wantText("a call during Shutdown", err, "calls wait for the Shutdown of its last instance")
		time.Sleep(time.Minute)
	})
}

// A hookedContext counts the functions that context.AfterFunc has registered, and that nobody has stopped.
type hookedContext struct {
	context.Context
	done  chan struct{}
	hooks atomic.Int32
}

func (c *hookedContext) Done() <-chan struct{} { return c.done }

func (c *hookedContext) AfterFunc(func()) (stop func() bool) {
	c.hooks.Add(1)
	return func() bool { c.hooks.Add(-1); return true }
}

type stuckFile struct{ files.FileServer }

func (stuckFile) Replace(context.Context) (files.Upload, error) {
	time.Sleep(time.Second)
	return files.Upload{}, gameOver
}

func TestRefusedCallsLeaveTheirContext(t *testing.T) {
	onStage(t, func(tr *troupe) {
		x, _ := vat.Spawn[files.File](tr.vat, files.FileMethods, func() files.FileServer { return stuckFile{} },
			vat.Admitting(actors.Admission{Calls: 1}))
		defer x.Release()
		defer x.Replace(tr.Context()).Release() // fills the mailbox
		ctx := &hookedContext{Context: context.Background(), done: make(chan struct{})}
		for range 10 {
			defer x.Replace(ctx).Release()
		}
		if time.Sleep(time.Minute); ctx.hooks.Load() != 0 {
			t.Errorf("%d calls are still attached to the context", ctx.hooks.Load())
		}
	})
}

// A lender returns a new object, and releases it when the method's context ends. It returns only after its deadline.
type lender struct {
	vaultapi.WindowServer
}

func (lender) Itself(ctx context.Context) (vaultapi.Window, error) {
	lent := vaultapi.NewWindow(new(vault))
	context.AfterFunc(ctx, lent.Release)
	time.Sleep(2 * time.Second)
	return lent, nil
}

// slowTimer is a context whose deadline passes before its timer fires.
type slowTimer struct {
	context.Context
	deadline time.Time
}

func (c slowTimer) Deadline() (time.Time, bool) { return c.deadline, true }

// A call must not succeed with a reference that the end of the method's context has released.
func TestDeadlineReleasesResult(t *testing.T) {
	for _, caller := range []string{"alice", "bob"} {
		inHall(t, func(h *hall) {
			object := vaultapi.NewWindow(lender{})
			defer object.Release()
			x := vaultapi.Window(h.give(greeting.Greeter(object), "alice", caller))
			lent := x.Itself(slowTimer{h.Context(), time.Now().Add(time.Second)})
			defer lent.Release()
			if _, err := lent.Look(h.Context(), 1); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("caller %s: %v, want a timeout", caller, err)
			}
		}, "alice", "bob")
	}
}
