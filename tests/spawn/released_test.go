package spawn

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/vat"
)

const remedy = "call on a reference that was released before a method returned it: use vat.Give in place of Release, " +
	"or neither if the object keeps the reference"

func (w *world) wantRemedy(err error, what string) {
	w.Helper()
	if err == nil || !strings.HasSuffix(err.Error(), remedy) {
		w.Errorf("%s: got %v, want %q", what, err, remedy)
	}
}

// All callers get the same error for a result that its method has released, whatever that led to.
func TestReleasedResult(t *testing.T) {
	for name, serve := range hosts {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				ctx := w.Context()
				w.check(vatwork.Publish(ctx, w.sim.Start("other"), "task", TaskFunc(nil)))
				results := map[string]func(context.Context) Task{
					"actor":        func(context.Context) Task { return w.spawn() },
					"plain object": func(context.Context) Task { return TaskFunc(nil) },
					"name":         func(context.Context) Task { return vatwork.Find[Task](w.host, "task") },
					"promise":      func(ctx context.Context) Task { return NewFactory(factory{one: w.give}).One(ctx, "") },
					"object that was called outside of the vat": func(context.Context) Task {
						x := TaskFunc(func(context.Context) error { return nil })
						w.check(x.Ping(ctx))
						return x
					},
					"actor, from a method that has watched its context": func(ctx context.Context) Task {
						_ = ctx.Done()
						return w.spawn()
					},
				}
				for _, c := range w.callers(serve(w, factory{one: func(ctx context.Context, how string) (Task, error) {
					x := results[how](ctx)
					defer time.Sleep(time.Millisecond)
					defer x.Release()
					return x, nil
				}})) {
					for how := range results {
						w.wantRemedy(c.One(ctx, how).Resolve(ctx), how+": Resolve by "+c.name)
						w.wantRemedy(c.One(ctx, how).Ping(ctx), how+": a pipelined call by "+c.name)
					}
				}
			})
		})
	}
}

// A reference that is returned early gets the same error.
func TestReleasedEarlyResult(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, c := range w.callers(NewFactory(factory{one: func(ctx context.Context, _ string) (Task, error) {
			x := w.spawn()
			x.Release()
			defer time.Sleep(time.Second)
			return x, vat.ReturnEarly(ctx, x)
		}})) {
			w.wantRemedy(c.One(w.Context(), "").Ping(w.Context()), c.name)
		}
	})
}

// Only the released element of a list breaks. The call succeeds with its other results.
func TestReleasedElement(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx := w.Context()
		for _, c := range w.callers(NewFactory(factory{many: func(ctx context.Context, _ uint32) ([]Task, string, error) {
			released := w.spawn()
			defer released.Release()
			return []Task{vat.Give(ctx, w.spawn()), released, vat.Give(ctx, w.spawn())}, "label", nil
		}})) {
			tasks, label, err := c.Many(ctx, 3)
			if err != nil || len(tasks) != 3 || label != "label" {
				w.Fatalf("%s gets %d tasks, %q, %v", c.name, len(tasks), label, err)
			}
			w.check(tasks[0].Ping(ctx))
			w.wantRemedy(tasks[1].Ping(ctx), c.name)
			w.check(tasks[2].Ping(ctx))

			clients, release := c.manyAsCapnpc(w, 3)
			w.check(pingAsCapnpc(ctx, clients[0]))
			w.wantRemedy(pingAsCapnpc(ctx, clients[1]), c.name+", with capnpc-go")
			w.check(pingAsCapnpc(ctx, clients[2]))
			release()
		}
	})
}

// A method that returns what its caller had released isn't blamed.
func TestReleasedParameter(t *testing.T) {
	inWorld(t, func(w *world) {
		var taken Task
		ctx, x := w.Context(), w.spawn()
		x.Release()
		for _, c := range w.callers(NewFactory(factory{
			take: func(_ context.Context, x Task) error { taken = x; return nil },
			one:  func(context.Context, string) (Task, error) { return taken, nil },
		})) {
			w.check(c.Take(ctx, x))
			if err := c.One(ctx, "").Ping(ctx); err == nil || !strings.HasSuffix(err.Error(), "call on a reference that was released") {
				w.Errorf("%s: got %v, want a released reference, without advice", c.name, err)
			}
		}
	})
}
