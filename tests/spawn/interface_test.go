package spawn

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/vat"
)

const explanation = "the object at stadium implements spawn.capnp:Factory"

// wantMismatch checks the error of a call with the wrong interface. An outsider's has neither the node nor the interface.
func (w *world) wantMismatch(err error, who string, isMember bool) {
	w.Helper()
	// A caller that is connected to the host puts that name before every error, by itself.
	text := strings.TrimPrefix(fmt.Sprint(err), "spawn.capnp:Task.ping at stadium: ")
	switch {
	case !capnp.IsUnimplemented(err):
		w.Errorf("%s: got %v, want unimplemented", who, err)
	case isMember && !strings.HasSuffix(text, explanation):
		w.Errorf("%s: got %q, want %q", who, text, explanation)
	case !isMember && (strings.Contains(text, "stadium") || strings.Contains(text, "Factory") || len(errcode.Marks(err)) > 0):
		w.Errorf("%s: %q reveals the node or the interface", who, text)
	}
}

func TestWrongInterface(t *testing.T) {
	for name, serve := range hosts {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				for _, c := range w.callers(serve(w, factory{})) {
					w.wantMismatch(Task(c.Factory).Ping(w.Context()), c.name, c.name != "a client")
					if name == "server of go-capnp" && c.name == "the first reference" {
						continue // Its client is the program's own, whose calls go-capnp delivers without the vat.
					}
					client := vat.ToClient(c.vat, c.Factory)
					w.wantMismatch(pingAsCapnpc(w.Context(), client), c.name+", with capnpc-go", c.name != "a client")
					client.Release()
				}
			})
		})
	}
}

// The explanation also stays in the cluster if a member's method returns it, and in dead letters.
func TestWrongInterfacePassedOn(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx, broker := w.Context(), w.sim.Start("broker")
		w.check(vatwork.Publish(ctx, w.host, "factory", NewFactory(factory{})))
		wrong := vatwork.Find[Task](broker, "factory")
		w.check(vatwork.Publish(ctx, broker, "returned", TaskFunc(wrong.Ping)))
		w.check(vatwork.Publish(ctx, broker, "tail call", TaskFunc(func(ctx context.Context) error { return wrong.Ping(vat.Tail(ctx)) })))
		for at, isMember := range map[vatwork.Finder]bool{w.sim.Start("member"): true, w.sim.Dial("client"): false} {
			for _, name := range []string{"returned", "tail call"} {
				w.wantMismatch(vatwork.Find[Task](at, name).Ping(ctx), name, isMember)
			}

			letters := make(chan error, 10)
			at.Vat().Observe(vat.Observer{DeadLetter: func(d vat.DeadLetter) { letters <- d.Err }})
			x := fixture.Must(vatwork.Lookup[Task](ctx, at, "factory"))
			for range cap(letters) { // enough for a batch
				w.check(x.Ping(vat.OneWay(ctx)))
			}
			for range cap(letters) {
				w.wantMismatch(<-letters, "dead letter", isMember)
			}
		}
	})
}

// No explanation is added if the node hides its interfaces, or if the interface is right.
func TestUnimplementedWithoutMismatch(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx := w.Context()
		hiding := w.sim.Start("hiding", func(c *vatwork.Config) { c.HideSchemas = true })
		w.check(vatwork.Publish(ctx, hiding, "hidden", NewFactory(factory{})))
		w.check(vatwork.Publish(ctx, w.host, "refusing", TaskFunc(func(context.Context) error { return capnp.Unimplemented("not yet") })))
		older := vat.ToClient(w.host.Vat(), TaskFunc(nil))
		defer older.Release()
		answer, release := older.SendCall(ctx, capnp.Send{Method: capnp.Method{InterfaceID: task_ping.InterfaceID, MethodID: 7}})
		defer release()
		_, newMethod := answer.Struct()
		for _, err := range []error{vatwork.Find[Task](w.host, "hidden").Ping(ctx), vatwork.Find[Task](w.host, "refusing").Ping(ctx), newMethod} {
			if !capnp.IsUnimplemented(err) || strings.Contains(err.Error(), "implements") {
				w.Errorf("got %v, want unimplemented, without an explanation", err)
			}
		}
	})
}
