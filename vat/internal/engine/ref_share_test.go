package engine

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

var (
	setMethod, getMethod = capnp.Method{InterfaceID: 1}, capnp.Method{InterfaceID: 1, MethodID: 1}
	oneRef               = capnp.ObjectSize{PointerCount: 1}
)

// A box is an object that holds a reference.
type box struct {
	held   *Ref
	isShut chan struct{}
}

func (b *box) Shutdown() { close(b.isShut) }

func newBox(e *Engine) (*Ref, *box) {
	b := &box{isShut: make(chan struct{})}
	r := NewObject([]capability.Method{
		{Method: setMethod, Handler: capability.HandlerFunc(func(ctx context.Context, _ capability.Incoming) error {
			var params capnp.Struct
			table, _ := IncomingOf(ctx).Params(&params)
			p, err := params.Ptr(0)
			b.held = table.At(p)
			return err
		})},
		{Method: getMethod, Handler: capability.HandlerFunc(func(ctx context.Context, _ capability.Incoming) error {
			var results capnp.Struct
			table := IncomingOf(ctx).Results(&results, oneRef, 0)
			return results.SetPtr(0, table.Add(results.Segment(), b.held))
		})},
	}, b)
	r.e.Store(e)
	return r, b
}

func set(t *testing.T, to, x *Ref) {
	c := Begin(callctx.OneWay(t.Context()), to, &setMethod, oneRef, 0)
	params, table := c.Params()
	c.params.Fail(params.SetPtr(0, table.Add(params.Segment(), x)))
	if err := c.Post(); err != nil {
		t.Error(err)
	}
}

func (b *box) hasShutDown() bool {
	synctest.Wait()
	select {
	case <-b.isShut:
		return true
	default:
		return false
	}
}

// TestSettledReferencesTakeNoTurn passes, returns, compares and releases references while the loop is blocked.
func TestSettledReferencesTakeNoTurn(t *testing.T) {
	if !HasFastPath() {
		t.Skip("all calls take the loop")
	}
	synctest.Test(t, func(t *testing.T) {
		e, unblock := NewAlone(), make(chan struct{})
		defer close(unblock)
		go e.Loop.Do(turns.Func(func() { <-unblock }))
		synctest.Wait()
		holder, state := newBox(e)
		x, object := newBox(e)
		set(t, holder, x)
		c := Begin(t.Context(), holder, &getMethod, capnp.ObjectSize{}, 0)
		got := c.Ref(0)
		c.Send()
		if err := got.Resolve(t.Context()); err != nil || !got.IsSame(x) || got.IsSame(holder) {
			t.Fatalf("Resolve() = %v, or the reference is another one", err)
		}
		for _, r := range []*Ref{x, got, state.held} {
			if object.hasShutDown() {
				t.Fatal("the object has ended before its last reference")
			}
			r.Release()
		}
		if !object.hasShutDown() {
			t.Error("the object lives on without references")
		}
		holder.Release()
	})
}

// TestForgottenCopiesAreCollected forgets the copy that a method got, and releases the original.
func TestForgottenCopiesAreCollected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := New(Config{Driver: NewAlone().Driver.Config})
		defer e.Close()
		holder, state := newBox(e)
		defer holder.Release()
		x, object := newBox(e)
		set(t, holder, x)
		x.Release()
		if runtime.GC(); object.hasShutDown() {
			t.Fatal("the object has ended while a copy is in use")
		}
		state.held = nil
		for i := 0; i < 100 && !object.hasShutDown(); i++ {
			runtime.GC()
			time.Sleep(10 * time.Second)
		}
		if !object.hasShutDown() {
			t.Error("the object lives on")
		}
	})
}
