package capnpbugs

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
)

// caller is a Call like that of a vat.
type caller struct{ Promise }

func newCaller() *caller {
	c := &caller{}
	c.Init(capnp.Method{}, c)
	return c
}

func (c *caller) PipelineSend(_ context.Context, transform []capnp.PipelineOp, s capnp.Send) (*capnp.Answer, capnp.ReleaseFunc) {
	c.AllowRetake(transform)
	return capnp.ErrorAnswer(s.Method, capnp.Unimplemented("a test")), func() {}
}

func (c *caller) PipelineRecv(context.Context, []capnp.PipelineOp, capnp.Recv) capnp.PipelineCaller {
	panic("not called here")
}

func (c *caller) Go(f func()) { go f() }
func (c *caller) WarnLate()   {}
func (c *caller) End()        {}

// heldFields returns through how many fields calls may be on their way, before Resolve and Release.
func (c *caller) heldFields() int32 { return c.users.Load() - 2 }

// TestBugLockedPromise shows the bug. It does not use a promise again that go-capnp has left locked.
func TestBugLockedPromise(t *testing.T) {
	needsFields(t)
	c := newCaller()
	c.promise.Answer().Field(1, nil).Client()
	c.promise.Answer().Field(1, nil).Client()
	if !c.isLocked() {
		t.Error("go-capnp has mended the bug: delete locked_promise.go")
	}
}

func TestAllowRetake(t *testing.T) {
	needsFields(t)
	c := newCaller()
	for range 256 {
		if c.isLocked() {
			t.Fatal("the promise stays locked")
		}
		_, release := c.promise.Answer().Field(1, nil).Client().SendCall(t.Context(), capnp.Send{})
		release()
	}
	c.promise.Reject(capnp.Unimplemented("a test"))
	c.promise.ReleaseClients()
}

// TestUnlockAbandoned takes a field twice, and then once more.
func TestUnlockAbandoned(t *testing.T) {
	needsFields(t)
	c := newCaller()
	field := c.promise.Answer().Field(1, nil)
	field.Client()
	if c.unlockAbandoned() {
		t.Error("unlockAbandoned() = true before the second take, want false")
	}
	field.Client()
	if !c.unlockAbandoned() {
		t.Fatal("unlockAbandoned() = false after the second take, want true")
	}
	field.Client()
	if c.isLocked() {
		t.Error("the next take has left the promise locked")
	}
	c.promise.Reject(capnp.Unimplemented("a test"))
	c.promise.ReleaseClients()
}

// TestUnlockAbandonedTogether lets several goroutines find the same abandoned lock. Only one of them may unlock it.
func TestUnlockAbandonedTogether(t *testing.T) {
	needsFields(t)
	c := newCaller()
	c.promise.Answer().Field(1, nil).Client()
	c.promise.Answer().Field(1, nil).Client()
	var unlocks atomic.Int32
	var all sync.WaitGroup
	for range 16 {
		all.Go(func() {
			if c.unlockAbandoned() {
				unlocks.Add(1)
			}
		})
	}
	if all.Wait(); unlocks.Load() != 1 {
		t.Errorf("the lock was unlocked %d times, want 1", unlocks.Load())
	}
}

// TestUnlockAbandonedBusy lets goroutines take turns with the lock, so that it is never free. unlockAbandoned must not take it from them.
func TestUnlockAbandonedBusy(t *testing.T) {
	needsFields(t)
	c := newCaller()
	mu := promiseLock.of(c.promise)
	ctx, cancel := context.WithCancel(t.Context())
	var users sync.WaitGroup
	for range 3 {
		users.Go(func() {
			for ctx.Err() == nil {
				mu.Lock()
				time.Sleep(time.Millisecond)
				mu.Unlock()
			}
		})
	}
	if c.unlockAbandoned() {
		t.Error("unlockAbandoned() = true, although others use the lock")
	}
	cancel()
	users.Wait()
}

// lateCaller makes a call on field 1 of its promise while the promise resolves.
type lateCaller struct{ caller }

func (c *lateCaller) Fulfill(capnp.Ptr) {}
func (c *lateCaller) Reject(error)      { c.AllowRetake([]capnp.PipelineOp{{Field: 1}}) }

// TestAllowRetakeWhileResolving checks that AllowRetake does not change the fields of a resolving promise, which go-capnp reads without a lock.
func TestAllowRetakeWhileResolving(t *testing.T) {
	needsFields(t)
	c := &lateCaller{}
	c.promise = capnp.NewPromise(capnp.Method{}, c, c)
	c.promise.Answer().Field(1, nil).Client()
	c.promise.Reject(capnp.Unimplemented("a test"))
	if keys := takenFields(c.promise).MapKeys(); len(keys) != 1 || keys[0].String() != "\x01\x00" {
		t.Error("AllowRetake has changed the fields of a promise that resolves")
	}
	c.promise.ReleaseClients()
}
