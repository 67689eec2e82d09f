package node

import (
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"strings"
	"testing"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
)

// panicInLibrary panics within the standard library, on the line that it returns if it is given 0.
func panicInLibrary(count int) (site string) {
	_, file, line, _ := runtime.Caller(len(strings.Repeat("x", count)))
	return fmt.Sprintf("%s:%d", file, line)
}

type buggyGreeter struct{}

func (buggyGreeter) Greet(context.Context, string) (string, error) { return panicInLibrary(-1), nil }

type buggyShutdown struct{}

func (buggyShutdown) Shutdown() { panicInLibrary(-1) }

// panicLines passes on the log lines that have a stack.
type panicLines chan string

func (lines panicLines) Write(b []byte) (int, error) {
	if strings.Contains(string(b), " stack=") {
		select {
		case lines <- string(b):
		default:
		}
	}
	return len(b), nil
}

// TestPanicLogNamesProgramLine lets each kind of code panic, and looks for its file and line before the stack.
func TestPanicLogNamesProgramLine(t *testing.T) {
	newGreeter := func(context.Context, vat.Actor) (greeting.GreeterServer, error) { return buggyGreeter{}, nil }
	greet := func(g greeting.Greeter) {
		defer g.Release()
		_, _ = g.Greet(t.Context(), "")
	}
	inActor := func(v *vat.Vat, f func(vat.Actor)) {
		_, _ = vat.SpawnPrivate(v, func(_ context.Context, self vat.Actor) (buggyShutdown, error) {
			f(self)
			return buggyShutdown{}, nil
		}, vat.KeepAlive())
	}
	panicsOn := func(v *vat.Vat, trigger any) {
		pid := fixture.Must(vat.SpawnProps(v, actor.PropsFromFunc(func(c actor.Context) {
			if fmt.Sprintf("%T", c.Message()) == fmt.Sprintf("%T", trigger) {
				panicInLibrary(-1)
			}
		})))
		v.ActorSystem().Root.Send(pid, "hello")
		v.ActorSystem().Root.Poison(pid)
	}
	for name, cause := range map[string]func(*vat.Vat){
		"actor": func(v *vat.Vat) {
			greet(fixture.Must(vat.SpawnActor[greeting.Greeter](v, greeting.GreeterMethods, newGreeter)))
		},
		"pool": func(v *vat.Vat) {
			greet(fixture.Must(vat.SpawnPool[greeting.Greeter](v, 2, greeting.GreeterMethods, newGreeter)))
		},
		"plain object": func(v *vat.Vat) {
			greet(vat.FromClient[greeting.Greeter](v, vat.ToClient(v, greeting.NewGreeter(buggyGreeter{}))))
		},
		"constructor": func(v *vat.Vat) { inActor(v, func(vat.Actor) { panicInLibrary(-1) }) },
		"timer": func(v *vat.Vat) {
			inActor(v, func(self vat.Actor) { fixture.Must(self.After(1, func(context.Context) { panicInLibrary(-1) })) })
		},
		"Do":                    func(v *vat.Vat) { inActor(v, func(self vat.Actor) { self.Do(func() { panicInLibrary(-1) }) }) },
		"Shutdown":              func(v *vat.Vat) { inActor(v, func(self vat.Actor) { self.Do(func() { self.Stop(nil) }) }) },
		"protoactor":            func(v *vat.Vat) { panicsOn(v, "") },
		"protoactor that stops": func(v *vat.Vat) { panicsOn(v, &actor.Stopping{}) },
	} {
		t.Run(name, func(t *testing.T) {
			lines := make(panicLines, 1)
			nodes := nodetest.New(t)
			node := nodes.Start("shop", func(c *vatwork.Config) { c.Logger = slog.New(slog.NewTextHandler(lines, nil)) })
			defer nodes.Kill(node) // A graceful stop would report the panics in Shutdown.
			cause(node.Vat())
			if front, _, _ := strings.Cut(<-lines, " stack="); !strings.Contains(front, " at=") || !strings.Contains(front, panicInLibrary(0)) {
				t.Errorf("before the stack, the log has %s, want at=%s", front, panicInLibrary(0))
			}
		})
	}
}
