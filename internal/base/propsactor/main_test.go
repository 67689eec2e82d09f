package propsactor_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/asynkron/protoactor-go/actor"
	"go.uber.org/goleak"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(longtests.Collector)) }

// A rig is a vat in virtual time, with a record of what its actors have received.
type rig struct {
	*testing.T
	vat  *vat.Vat
	root *actor.RootContext
	log  fixture.Log

	mu     sync.Mutex
	events map[string][]string // by actor; "panics" has the objects of the vat's PanicEvents
}

func withRig(t *testing.T, f func(r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{T: t, events: map[string][]string{}}
		r.vat = fixture.Must(vat.New(vat.Config{Logger: slog.New(slog.NewTextHandler(&r.log, nil))}))
		defer time.Sleep(2 * time.Hour)
		defer kernel.Of(r.vat).Abort()
		r.root = r.vat.ActorSystem().Root
		r.vat.Observe(vat.Observer{Panicked: func(e vat.PanicEvent) {
			if !e.HasEnded {
				r.note("panics", e.Object)
			}
		}})
		f(r)
	})
}

// run runs f as a subtest with its own rig.
func run(t *testing.T, name string, f func(r *rig)) {
	t.Run(name, func(t *testing.T) { withRig(t, f) })
}

func (r *rig) note(name, event string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events[name] = append(r.events[name], event)
}

// seen waits until all actors are idle or asleep, and returns the events of one.
func (r *rig) seen(name string) string {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.events[name], " ")
}

func (r *rig) want(name, want string) {
	r.Helper()
	if got := r.seen(name); got != want {
		r.Errorf("%s has seen %q, want %q", name, got, want)
	}
}

// on adds handlers to an actor of rig.props, by event.
type on map[string]func(actor.Context)

func eventOf(msg any) string {
	switch msg := msg.(type) {
	case string:
		return msg
	case *actor.Started:
		return "Started"
	case *actor.Restarting:
		return "Restarting"
	case *actor.Stopping:
		return "Stopping"
	case *actor.Stopped:
		return "Stopped"
	case *actor.Terminated:
		return "Terminated"
	case *actor.ReceiveTimeout:
		return "ReceiveTimeout"
	}
	return "other"
}

// receiver records each message, and echoes it unless it has a handler. It panics on "bug", and takes a second for "slow".
func (r *rig) receiver(name string, handlers on) actor.ReceiveFunc {
	return func(c actor.Context) {
		event := eventOf(c.Message())
		r.note(name, event)
		switch {
		case handlers[event] != nil:
			handlers[event](c)
			return
		case event == "bug":
			panic("a bug")
		case event == "slow":
			time.Sleep(time.Second)
		}
		if c.Sender() != nil {
			c.Respond(event)
		}
	}
}

func (r *rig) props(name string, handlers on, opts ...actor.PropsOption) *actor.Props {
	return actor.PropsFromFunc(r.receiver(name, handlers), opts...)
}

func crash(actor.Context) { panic("a bug") }

// spawning returns a handler that spawns a named child.
func spawning(name string, props *actor.Props) func(actor.Context) {
	return func(c actor.Context) { fixture.Must(c.SpawnNamed(props, name)) }
}

// spawn spawns object/a, and lets it start.
func (r *rig) spawn(props *actor.Props, policy ...actors.Policy) *actor.PID {
	opts := []vat.SpawnOption{vat.Named("a")}
	for _, p := range policy {
		opts = append(opts, vat.Supervised(p))
	}
	defer synctest.Wait()
	return fixture.Must(vat.SpawnProps(r.vat, props, opts...))
}

// spawnWithChild spawns object/a, whose child has handlers and options, and lets both start.
func (r *rig) spawnWithChild(handlers on, opts ...actor.PropsOption) *actor.PID {
	return r.spawn(r.props("a", on{"Started": spawning("child", r.props("child", handlers, opts...))}))
}

// below returns the PID of a descendant of object/a.
func (r *rig) below(path string) *actor.PID { return r.vat.PID("object/a/actor/" + path) }

func (r *rig) send(to *actor.PID, messages ...string) {
	for _, msg := range messages {
		r.root.Send(to, msg)
	}
}

func (r *rig) ask(to *actor.PID, msg string) (string, error) {
	ctx, cancel := context.WithTimeout(r.Context(), time.Minute)
	defer cancel()
	return actors.Ask[string](ctx, r.vat.ActorSystem(), to, msg, nil)
}

func (r *rig) wantEcho(to *actor.PID) {
	r.Helper()
	if got, err := r.ask(to, "hi"); got != "hi" || err != nil {
		r.Errorf("Ask(%s) = %q, %v, want an echo", to.Id, got, err)
	}
}

func (r *rig) wantPanicked(to *actor.PID, msg string) {
	r.Helper()
	start := time.Now()
	if _, err := r.ask(to, msg); !errors.Is(err, vat.Panicked) || time.Since(start) > 0 {
		r.Errorf("Ask(%s) fails after %v with %v, want Panicked at once", to.Id, time.Since(start), err)
	}
}

// shutdown stops the vat gracefully, with a node's default grace.
func (r *rig) shutdown() error {
	ctx, cancel := context.WithTimeout(r.Context(), 10*time.Second)
	defer cancel()
	return r.vat.Shutdown(ctx)
}

func (r *rig) wantCleanShutdown() {
	r.Helper()
	if err := r.shutdown(); err != nil {
		r.Errorf("Shutdown() = %v", err)
	}
}

// wantLosses stops the vat, and wants an error with all texts. Without any, it wants none.
func (r *rig) wantLosses(texts ...string) {
	r.Helper()
	err := r.shutdown()
	if len(texts) == 0 && err != nil || len(texts) > 0 && !errors.Is(err, vat.ErrClosed) {
		r.Errorf("Shutdown() = %v, want the losses %q", err, texts)
	}
	for _, text := range texts {
		fixture.WantError(r.T, err, text)
	}
}

func (r *rig) wantGone(id string) {
	r.Helper()
	synctest.Wait()
	if n, err := r.vat.Subtree(id, 0); err == nil {
		r.Errorf("%s is still in the tree:\n%v", id, n)
	}
}

// parent spawns a private actor whose constructor calls spawnChildren.
func (r *rig) parent(policy actors.Policy, spawnChildren func(self vat.Actor)) {
	fixture.Must(vat.SpawnPrivate(r.vat, func(_ context.Context, self vat.Actor) (*int, error) {
		spawnChildren(self)
		return new(int), nil
	}, vat.Named("parent"), vat.Supervised(policy)))
	synctest.Wait()
}

// panicsOn returns middleware that panics on some events.
func panicsOn(events ...string) actor.PropsOption {
	return actor.WithReceiverMiddleware(func(next actor.ReceiverFunc) actor.ReceiverFunc {
		return func(c actor.ReceiverContext, e *actor.MessageEnvelope) {
			for _, event := range events {
				if eventOf(e.Message) == event {
					panic("a bug in middleware")
				}
			}
			next(c, e)
		}
	})
}

func always(d actor.Directive) actor.PropsOption {
	return actor.WithSupervisor(actor.NewOneForOneStrategy(10, time.Minute, func(any) actor.Directive { return d }))
}
