package spawn

import (
	"context"
	"errors"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// withTimeout ends the method's context well before its results are sent.
func withTimeout(ctx context.Context, _ vat.ServerCall, next func(context.Context) error) error {
	defer time.Sleep(time.Millisecond)
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return next(ctx)
}

func serveDurable(w *world, f factory) Factory {
	kind := saved.Declare[Factory, State]("factory")
	_, err := saved.Serve(w.Context(), w.host, saved.ServeOptions{},
		saved.Implement(kind, FactoryMethods, func(context.Context, State) (FactoryServer, error) { return f, nil }))
	w.check(err)
	return kind.At(w.host, "a")
}

// hosts has each kind of object that can serve a factory.
var hosts = map[string]func(*world, factory) Factory{
	"plain object": func(_ *world, f factory) Factory { return NewFactory(f) },
	"actor with an interceptor": func(w *world, f factory) Factory {
		return fixture.Must(vat.SpawnActor[Factory](w.host.Vat(), FactoryMethods, f.construct, vat.Intercepted(withTimeout)))
	},
	"pool": func(w *world, f factory) Factory {
		return fixture.Must(vat.SpawnPool[Factory](w.host.Vat(), 2, FactoryMethods, f.construct))
	},
	"durable object": func(w *world, f factory) Factory {
		one := f.one
		f.one = func(ctx context.Context, how string) (Task, error) { // The results wait for the disk.
			w.check(saved.StartWrite(ctx, saved.Recipe(State{Spawned: 1})))
			return one(ctx, how)
		}
		return serveDurable(w, f)
	},
}

// wantGiven checks that the tasks from One live for exactly as long as each caller holds them.
func (w *world) wantGiven(callers []caller, how string) {
	w.Helper()
	ctx := w.Context()
	for _, c := range callers {
		pipelined, resolved := c.One(ctx, how), c.One(ctx, how)
		w.check(pipelined.Ping(ctx))
		w.check(resolved.Resolve(ctx))
		w.wantRunning(2, how+": while "+c.name+" holds them")
		w.check(resolved.Ping(ctx))
		pipelined.Release()
		resolved.Release()
		w.wantRunning(0, how+": after "+c.name+" has released them")
	}
}

// A given actor lives for as long as its caller holds it, whatever kind of object the factory is.
func TestGive(t *testing.T) {
	for name, serve := range hosts {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) { w.wantGiven(w.callers(serve(w, factory{one: w.give})), "") })
		})
	}
}

// The same holds for each way in which a method can come by its result, and return it.
func TestGiveInEachWay(t *testing.T) {
	inWorld(t, func(w *world) {
		inner := NewFactory(factory{one: w.give})
		w.check(vatwork.Publish(w.Context(), w.host, "inner", inner))
		broker := w.sim.Start("broker")
		w.check(vatwork.Publish(w.Context(), broker, "broker", NewFactory(factory{one: func(ctx context.Context, _ string) (Task, error) {
			x := vat.Give(ctx, vat.Give(ctx, vatwork.Find[Factory](broker, "inner")).One(ctx, ""))
			w.first.Store(x, true)
			return x, nil
		}})))
		private := fixture.Must(vat.SpawnPrivate(w.host.Vat(), factory{one: w.give}.construct))
		ways := map[string]func(context.Context) (Task, error){
			"twice":     func(ctx context.Context) (Task, error) { return vat.Give(ctx, vat.Give(ctx, w.spawn())), nil },
			"promise":   func(ctx context.Context) (Task, error) { return vat.Give(ctx, inner.One(ctx, "")), nil },
			"tail call": func(ctx context.Context) (Task, error) { return inner.One(vat.Tail(ctx), ""), nil },
			"tail call on a given reference": func(ctx context.Context) (Task, error) {
				unused := vat.Give(ctx, w.spawn())
				return vat.Give(ctx, NewFactory(factory{one: w.give})).One(vat.Tail(ctx), ""), unused.Resolve(ctx)
			},
			"through another node": func(ctx context.Context) (Task, error) {
				return vat.Give(ctx, vat.Give(ctx, vatwork.Find[Factory](w.host, "broker")).One(ctx, "")), nil
			},
			"early": func(ctx context.Context) (Task, error) {
				x := vat.Give(ctx, w.spawn())
				defer time.Sleep(time.Millisecond)
				return x, vat.ReturnEarly(ctx, x)
			},
			"with a timeout, after Go": func(ctx context.Context) (Task, error) {
				vat.Go(ctx)
				defer time.Sleep(time.Millisecond)
				ctx, cancel := context.WithTimeout(ctx, time.Minute)
				defer cancel()
				return w.give(ctx, "")
			},
			"from Ask": func(ctx context.Context) (Task, error) {
				x, err := vat.Ask(ctx, private, func(f FactoryServer, ctx context.Context) (Task, error) { return f.One(ctx, "") })
				time.Sleep(time.Millisecond)
				return vat.Give(ctx, x), err
			},
		}
		callers := w.callers(NewFactory(factory{one: func(ctx context.Context, how string) (Task, error) { return ways[how](ctx) }}))
		for how := range ways {
			w.wantGiven(callers, how)
		}
	})
}

// Each element of a list ends with its own release, for the code of either generator.
func TestGiveList(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx := w.Context()
		for _, c := range w.callers(NewFactory(factory{many: func(ctx context.Context, n uint32) (all []Task, _ string, _ error) {
			for range n {
				all = append(all, vat.Give(ctx, w.spawn()))
			}
			return all, "", nil
		}})) {
			for _, n := range []int32{0, 1, 40} {
				tasks, _, err := c.Many(ctx, uint32(n))
				w.check(err)
				for i, x := range tasks {
					if i%20 == 0 {
						w.wantRunning(n-int32(i), "while "+c.name+" holds them")
					}
					w.check(x.Ping(ctx))
					x.Release()
				}
				w.wantRunning(0, "after "+c.name+" has released them")
			}

			clients, release := c.manyAsCapnpc(w, 3)
			w.wantRunning(3, "while "+c.name+" holds their clients")
			for _, x := range clients {
				w.check(pingAsCapnpc(ctx, x))
			}
			release()
			w.wantRunning(0, "after "+c.name+" has released their clients")
		}
	})
}

// A method can use what it has given away until it ends, and the actor stops if no caller gets it.
func TestGiveInFailedCall(t *testing.T) {
	inWorld(t, func(w *world) {
		callers := w.callers(NewFactory(factory{one: func(ctx context.Context, how string) (Task, error) {
			x := vat.Give(ctx, w.spawn())
			switch how {
			case "error":
				return x, errors.New("no")
			case "panic":
				panic("no")
			case "exit":
				runtime.Goexit()
			case "null":
				return vat.Give(ctx, Task{}), nil
			case "slow":
				time.Sleep(1500 * time.Millisecond)
				return x, nil
			}
			<-ctx.Done()
			time.Sleep(time.Millisecond)
			w.check(x.Ping(context.WithoutCancel(ctx)))
			return x, nil
		}}))
		for _, c := range callers {
			for _, how := range []string{"error", "panic", "exit", "null", "timeout"} {
				ctx, cancel := context.WithTimeout(w.Context(), time.Second)
				x := c.One(ctx, how)
				if x.Ping(ctx) == nil {
					w.Errorf("%s: %s has got a task", how, c.name)
				}
				x.Release()
				w.wantRunning(0, how+": after the call of "+c.name)
				cancel()
			}

			x := c.One(w.Context(), "slow")
			w.wantRunning(1, "while the method runs")
			x.Release()
			w.wantRunning(0, "after "+c.name+" has released its promise")
		}
	})
}

// Callbacks and one-way messages have no results, but can give a reference away in parameters.
func TestGiveParameter(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx, got := w.Context(), make(chan Task, 1)
		w.check(vatwork.Publish(ctx, w.sim.Start("receiver"), "receiver", NewFactory(factory{take: func(_ context.Context, x Task) error {
			got <- x
			return nil
		}})))
		send := func(ctx context.Context) error {
			return vatwork.Find[Factory](w.host, "receiver").Take(vat.OneWay(ctx), vat.Give(ctx, w.spawn()))
		}
		private := fixture.Must(vat.SpawnPrivate(w.host.Vat(), func(_ context.Context, self vat.Actor) (vat.Actor, error) { return self, nil }))
		self := fixture.Must(vat.Ask(ctx, private, func(self vat.Actor, _ context.Context) (vat.Actor, error) { return self, nil }))
		sender := TaskFunc(send)
		w.check(vatwork.Publish(ctx, w.host, "sender", sender))
		remote := vatwork.Find[Task](w.sim.Start("member"), "sender")
		for how, start := range map[string]func(){
			"timer": func() { fixture.Must(self.After(0, func(ctx context.Context) { w.check(send(ctx)) })) },
			"monitor": func() {
				other := fixture.Must(vat.SpawnPrivate(w.host.Vat(), factory{}.construct))
				fixture.Must(other.Monitor(self, func(ctx context.Context, _ error) { w.check(send(ctx)) }))
				w.check(other.Stop(ctx, nil))
			},
			"Tell": func() {
				w.check(vat.Tell(ctx, private, func(_ vat.Actor, ctx context.Context) error { return send(ctx) }))
			},
			"local message":  func() { w.check(sender.Ping(vat.OneWay(ctx))) },
			"remote message": func() { w.check(remote.Ping(vat.OneWay(ctx))) },
		} {
			start()
			x := <-got
			w.wantRunning(1, how+": while the receiver holds it")
			w.check(x.Ping(ctx))
			x.Release()
			w.wantRunning(0, how+": after its release")
		}
	})
}

// Outside of a running method, Give releases nothing.
func TestGiveWithoutMethod(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx := w.Context()
		kept := []Task{vat.Give(ctx, w.spawn())}
		var ended []context.Context
		x := TaskFunc(func(ctx context.Context) error {
			ended = append(ended, ctx)
			_, err := vat.SpawnPrivate(w.host.Vat(), func(ctx context.Context, _ vat.Actor) (int, error) {
				kept = append(kept, vat.Give(ctx, w.spawn()))
				return 0, nil
			})
			return err
		})
		w.check(x.Ping(vat.OneWay(ctx)))
		w.check(x.Ping(ctx))
		for _, ctx := range ended {
			kept = append(kept, vat.Give(ctx, w.spawn()))
		}
		w.wantRunning(5, "after Give")
		for _, x := range kept {
			w.check(x.Ping(ctx))
		}
	})
}

// A context that outlives its method doesn't keep a reference from the garbage collector.
func TestGiveAfterMethodKeepsNothing(t *testing.T) {
	var ended context.Context
	x := TaskFunc(func(ctx context.Context) error {
		ended = ctx
		return nil
	})
	defer x.Release()
	fixture.Check(t, x.Ping(t.Context()))
	var w world
	w.running.Store(1)
	vat.Give(ended, NewTask(task{&w.running}))
	fixture.Until(t, func() bool {
		runtime.GC()
		return w.running.Load() == 0
	})
	runtime.KeepAlive(ended)
}

// On the real clock, many callers get working references, while each method gives others away on several goroutines.
func TestGiveConcurrently(t *testing.T) {
	nodes := nodetest.New(t)
	w := &world{T: t, host: nodes.Start("host")}
	x := NewFactory(factory{one: func(ctx context.Context, _ string) (Task, error) {
		vat.Go(ctx)
		var helpers sync.WaitGroup
		defer helpers.Wait()
		helpers.Go(func() { vat.Give(ctx, w.spawn()) })
		go vat.Give(ctx, TaskFunc(nil)) // races with the method's end
		return w.give(ctx, "")
	}})
	w.check(vatwork.Publish(t.Context(), w.host, "factory", x))
	var callers sync.WaitGroup
	for _, c := range []Factory{x, vatwork.Find[Factory](w.host, "factory"), vatwork.Find[Factory](nodes.Start("member"), "factory")} {
		for range 4 {
			callers.Go(func() {
				for i := range 100 {
					task := c.One(t.Context(), "")
					if i%4 != 0 { // Otherwise the release races with the method.
						w.check(task.Ping(t.Context()))
					}
					task.Release()
				}
			})
		}
	}
	callers.Wait()
	fixture.Until(t, func() bool { return w.running.Load() == 0 })
}
