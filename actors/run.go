package actors

import (
	"context"
	"fmt"
	"runtime/debug"
	"unique"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"capnproto.org/go/capnp/v3/server"
)

// A Beginner is a context that is notified when the method of its call begins. If the call was canceled before, the
// context ends then. on is the instance that has the method, or nil.
type Beginner interface{ Begins(on *Instance) }

// Call runs a method on the current instance, once there is one. The method gets a nil *server.Call.
func (h *Host) Call(ctx context.Context, m capnp.Method) error { return h.call(ctx, m, nil) }

func (h *Host) call(ctx context.Context, id capnp.Method, c *server.Call) error {
	instance, err := h.acquire(ctx)
	if err != nil {
		return err
	}
	defer h.release(instance)
	if b, ok := ctx.(Beginner); ok {
		b.Begins(instance)
	}
	if m := instance.find(id); m != nil {
		return h.guard(ctx, instance, m, c)
	}
	return capnp.Unimplemented(fmt.Sprintf("%s has no method %s", h.Name(), id.String()))
}

// inTurn stands for functions of InTurn in logs.
var inTurn = unique.Make(capnp.Method{InterfaceName: "vat.Actor", MethodName: "Do"})

// InTurn runs f like a call: after the calls that were accepted before, and not at the same time as a method, unless
// the method has called Go. It does not wait for f. It returns false if the object has ended. A panic in f counts as
// a panic in a method.
func (h *Host) InTurn(f func()) bool {
	if h.Err() != nil {
		return false
	}
	h.open.Add(1)
	h.calls.Add(1)
	h.needQueue().Do(func() {
		defer h.Answered(0)
		instance, err := h.acquire(context.Background())
		if err != nil {
			return // An object that has ended runs nothing more.
		}
		defer h.release(instance)
		m := method{inTurn, func(context.Context, *server.Call) error { f(); return nil }}
		_ = h.guard(context.Background(), instance, &m, nil)
	})
	return true
}

// guard runs a method. If the method panics, the caller gets an exception with the text of the panic, the log gets the
// stack, and the object restarts. It does not restart for a panic of go-capnp, because callers could cause that by what
// they send.
func (h *Host) guard(ctx context.Context, instance *Instance, m *method, c *server.Call) (err error) {
	defer func() {
		if r := recover(); r != nil {
			id := m.id.Value()
			h.supervisor.logger.Error("method panicked", "object", h.Name(), "method", id.String(),
				"panic", r, "stack", string(debug.Stack()))
			if err = CapnpPanic(r); err != nil {
				return
			}
			err = exc.New(exc.Failed, "", fmt.Sprintf("%s panicked: %v", h.Name(), r))
			if h.owner != nil {
				h.owner.Panicked(id, r)
			}
			h.failed(instance, r)
		}
	}()
	return m.run(ctx, c)
}

// acquire waits for an instance, and keeps it from shutting down until release.
func (h *Host) acquire(ctx context.Context) (*Instance, error) {
	for {
		h.mu.Lock()
		err, instance, ready := h.err, h.instance, h.ready
		if instance != nil {
			instance.running++
		}
		h.mu.Unlock()
		if err != nil || instance != nil {
			return instance, err
		}
		select {
		case <-ready:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (h *Host) release(instance *Instance) {
	h.mu.Lock()
	defer h.mu.Unlock()
	instance.running--
	h.shutDownIfIdleLocked(instance)
}

// retireLocked shuts an instance down as soon as no call runs on it. The caller must hold mu.
func (h *Host) retireLocked(instance *Instance) {
	instance.isRetired = true
	h.shutDownIfIdleLocked(instance)
}

func (h *Host) shutDownIfIdleLocked(instance *Instance) {
	if instance.isRetired && instance.running == 0 && instance.shutdown != nil {
		go h.shutDown(instance.shutdown)
		instance.shutdown = nil
	}
}

// shutDown calls the shutdown function of an instance.
func (h *Host) shutDown(shutdown func()) {
	defer func() {
		if r := recover(); r != nil {
			h.supervisor.logger.Error("Shutdown panicked", "object", h.Name(), "panic", r, "stack", string(debug.Stack()))
		}
	}()
	shutdown()
}
