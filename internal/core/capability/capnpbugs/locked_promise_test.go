package capnpbugs

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// caller is a Call like that of a vat.
type caller struct{ *Promise }

func newCaller() *caller {
	c := &caller{}
	c.Promise = NewPromise(capnp.Method{}, c)
	return c
}

func (c *caller) PipelineSend(_ context.Context, _ []capnp.PipelineOp, s capnp.Send) (*capnp.Answer, capnp.ReleaseFunc) {
	c.AllowRetake()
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

// TestAllowRetake takes a field for each call on it.
func TestAllowRetake(t *testing.T) {
	needsFields(t)
	c := newCaller()
	for range 1000 {
		if c.isLocked() {
			t.Fatal("the promise stays locked")
		}
		_, release := c.promise.Answer().Field(1, nil).Client().SendCall(t.Context(), capnp.Send{})
		release()
	}
	c.Resolve(capnp.Ptr{}, errTest)
	c.Release()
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
	c.Resolve(capnp.Ptr{}, errTest)
	c.Release()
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
	mu := promiseLock.addr(c.promise)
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

// TestSlowHolder holds the lock for a long time. Unless the program has taken a field, that must not even stop the world.
func TestSlowHolder(t *testing.T) {
	longtests.Extra(t)
	needsFields(t)
	for _, isTaken := range []bool{false, true} {
		c, isHeld, before := newCaller(), make(chan struct{}), census.number.Load()
		if isTaken {
			c.Answer().Field(1, nil).Client()
		}
		go c.withLock(func() {
			close(isHeld)
			time.Sleep(5 * lockWaits * lockWait)
		})
		if <-isHeld; c.unlockAbandoned() {
			t.Fatal("unlockAbandoned() = true, although the lock has a holder")
		}
		if !isTaken && census.number.Load() != before {
			t.Error("the stacks were read, although no field was taken")
		}
	}
}

// TestStuckIn lets each locker wait for a lock. stuckIn must know it, and must not rule it out as a holder when it is awake.
func TestStuckIn(t *testing.T) {
	needsFields(t)
	for name, use := range map[string]func(*caller){
		"SendCall":     func(c *caller) { capnp.NewClient(answerHook{answer: c.Answer()}).SendCall(t.Context(), capnp.Send{}) },
		"PipelineSend": func(c *caller) { c.Answer().PipelineSend(t.Context(), nil, capnp.Send{}) },
		"Client":       func(c *caller) { c.Answer().Client() },
		"Resolve":      func(c *caller) { c.promise.Reject(errTest) },
		"AllowRetake":  func(c *caller) { c.AllowRetake() },
	} {
		t.Run(name, func(t *testing.T) {
			c, stacks, buffer := newCaller(), "", make([]byte, 1<<20)
			var users sync.WaitGroup
			defer users.Wait()
			promiseLock.addr(c.promise).Lock()
			defer promiseLock.addr(c.promise).Unlock()
			users.Go(func() { use(c) })
			users.Go(c.AllowRetake)
			for n := 0; len(stuckIn(stacks)) != 2; n++ {
				if time.Sleep(lockWait); n == 1000 {
					t.Fatalf("stuckIn() = %v, want two goroutines of:\n%s", stuckIn(stacks), stacks)
				}
				stacks = string(buffer[:runtime.Stack(buffer, true)])
			}
			for id := range stuckIn(stacks) {
				awake := strings.Replace(stacks, fmt.Sprintf(" %d [sync.Mutex.Lock", id), fmt.Sprintf(" %d [runnable", id), 1)
				if got := stuckIn(awake); got != nil {
					t.Errorf("stuckIn() = %v, want none of:\n%s", got, awake)
				}
			}
		})
	}
}

// TestWatchLock takes a field again after the watch has begun, and before Resolve gets to the lock.
func TestWatchLock(t *testing.T) {
	needsFields(t)
	c := newCaller()
	c.promise.Answer().Field(1, nil).Client()
	go c.watchLock()
	time.Sleep(suspectAfter)
	c.mu.Lock() // for the race detector, which learns nothing from a lock that is never unlocked
	c.promise.Answer().Field(1, nil).Client()
	c.mu.Unlock()
	c.promise.Resolve(capnp.Ptr{}, errTest)
	if _, err := c.Answer().Struct(); !errors.Is(err, errTest) {
		t.Errorf("Struct() = %v, want %v", err, errTest)
	}
}

// answerHook answers all calls with the same answer.
type answerHook struct {
	sendFunc
	answer *capnp.Answer
}

func (h answerHook) Send(context.Context, capnp.Send) (*capnp.Answer, capnp.ReleaseFunc) {
	return h.answer, func() {}
}

// A limiter is a FlowLimiter that runs when results arrive.
type limiter func()

func (l limiter) StartMessage(context.Context, uint64) (gotResponse func(), err error) { return l, nil }
func (limiter) Release()                                                               {}

// TestSlowFlowLimiter blocks in a FlowLimiter, which go-capnp calls with the lock. If the lock were taken from it, the process would end.
func TestSlowFlowLimiter(t *testing.T) {
	needsFields(t)
	c, hasRun := newCaller(), false
	client := capnp.NewClient(answerHook{answer: c.Answer()})
	defer client.Release()
	client.SetFlowLimiter(limiter(func() {
		if hasRun = true; c.unlockAbandoned() {
			t.Error("unlockAbandoned() = true while go-capnp uses the lock")
		}
	}))
	client.SendCall(t.Context(), capnp.Send{})
	if c.Resolve(capnp.Ptr{}, errTest); !hasRun {
		t.Error("go-capnp has not called the FlowLimiter")
	}
}

// TestAdoptedFields checks that fields resolve, and are released with the results, whether AllowRetake has adopted them or not.
func TestAdoptedFields(t *testing.T) {
	needsFields(t)
	c, object := newCaller(), newClient(nil)
	adopted := c.Answer().Field(0, nil).Client()
	c.AllowRetake()
	fields := []capnp.Client{adopted, c.Answer().Field(0, nil).Client()}
	c.Resolve(resultsWith(t, object), nil)
	for i, field := range fields {
		if !field.IsSame(object) {
			t.Errorf("field %d has resolved to %v, want %v", i, field, object)
		}
	}
	c.Release()
	if slices.ContainsFunc(fields, capnp.Client.IsValid) {
		t.Errorf("the fields are %v after Release, want released clients", fields)
	}
}
