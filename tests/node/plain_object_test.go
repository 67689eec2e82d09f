package node

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// TestPlainObjectWithRemoteReference passes a reference to another node to and from objects that no vat has called.
func TestPlainObjectWithRemoteReference(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, host, app := t.Context(), sim.Start("host"), sim.Start("app")
		printer, printed := slowReceiver(t, 0)
		noError(t, vatwork.Publish(ctx, host, "printer", printer))
		remote := vatwork.Find[api.Receiver](app, "printer")
		var got api.Receiver
		newReport := func() api.Receiver {
			return api.NewReceiver(seat{subscribe: func(ctx context.Context, to api.Receiver) error {
				got = to
				return to.Tell(ctx, 0, api.Sender{})
			}})
		}
		returned := func(x api.Receiver) api.Receiver {
			return api.FrontFunc(func(context.Context, string) (api.Receiver, error) { return x, nil }).Get(ctx, "")
		}
		want := func(what string, err error) {
			t.Helper()
			if n := printed.Swap(0); err != nil || n != 1 {
				t.Errorf("%s: %v after %d calls, want nil after 1", what, err, n)
			}
		}
		want("a new object", newReport().Subscribe(ctx, remote))
		if !got.IsSame(remote) {
			t.Error("the object got a proxy")
		}
		used := newReport()
		noError(t, used.Subscribe(ctx, api.NewReceiver(new(hearer))))
		want("an object that was called before", used.Subscribe(ctx, remote))
		want("an object that another has returned", returned(newReport()).Subscribe(ctx, remote))
		want("a result", returned(remote).Tell(ctx, 0, api.Sender{}))
		want("a result that is passed on", newReport().Subscribe(ctx, returned(remote)))
		tail := api.NewReceiver(seat{subscribe: func(ctx context.Context, to api.Receiver) error { return to.Tell(vat.Tail(ctx), 0, api.Sender{}) }})
		want("a tail call", tail.Subscribe(ctx, remote))

		noError(t, vatwork.Publish(ctx, host, "front", api.FrontFunc(func(_ context.Context, name string) (api.Receiver, error) {
			if name != "printer" {
				return api.Receiver{}, vat.Forbidden
			}
			return printer, nil
		})))
		front := vatwork.Find[api.Front](app, "front")
		want("a promise as a result", returned(front.Get(ctx, "printer")).Tell(ctx, 0, api.Sender{}))
		failing := front.Get(ctx, "safe")
		for _, when := range []string{"before", "after"} {
			if err := returned(failing).Resolve(ctx); !errors.Is(err, vat.Forbidden) {
				t.Errorf("a promise that is returned %s it fails: Resolve() = %v, want its error", when, err)
			}
		}

		noError(t, app.Close())
		want("after its vat has closed", used.Subscribe(ctx, vatwork.Find[api.Receiver](sim.Start("next"), "printer")))
	})
}

// TestPlainObjectWithLocalResult passes a plain object a result that leads to this process. A stop doesn't wait for that object.
func TestPlainObjectWithLocalResult(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, app := t.Context(), sim.Start("app")
		get := func(context.Context, string) (api.Receiver, error) { return api.NewReceiver(new(hearer)), nil }
		noError(t, vatwork.Publish(ctx, app, "front", api.FrontFunc(get)))
		result := vatwork.Find[api.Front](app, "front").Get(ctx, "")
		noError(t, result.Resolve(ctx))
		job := api.NewReceiver(seat{subscribe: func(context.Context, api.Receiver) error {
			<-ctx.Done()
			return nil
		}})
		go job.Subscribe(ctx, result)
		time.Sleep(time.Second)
		noError(t, app.Close())
	})
}

// A checkedUpload refuses the chunk 0, and tells its subscriber when it is complete.
type checkedUpload struct{ api.ReceiverServer }

func (checkedUpload) Stream(_ context.Context, chunk uint32, _ api.Sender) error {
	if time.Sleep(time.Second); chunk == 0 {
		return vat.Forbidden
	}
	return nil
}

func (checkedUpload) Subscribe(ctx context.Context, to api.Receiver) error {
	return to.Tell(ctx, 0, api.Sender{})
}

// TestPlainObjectKeepsItsStream passes a remote reference in the call after a stream. That call runs only if no chunk has failed.
func TestPlainObjectKeepsItsStream(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, host, app := t.Context(), sim.Start("host"), sim.Start("app")
		printer, printed := slowReceiver(t, 0)
		noError(t, vatwork.Publish(ctx, host, "printer", printer))
		for chunk, want := range []error{vat.Forbidden, nil} {
			upload := api.NewReceiver(checkedUpload{})
			noError(t, upload.Stream(ctx, uint32(chunk), api.Sender{}))
			err := upload.Subscribe(ctx, vatwork.Find[api.Receiver](app, "printer"))
			if hasRun := printed.Swap(0) > 0; !errors.Is(err, want) || hasRun != (want == nil) {
				t.Errorf("the call after chunk %d returns %v, want %v; has run: %t", chunk, err, want, hasRun)
			}
		}
	})
}
