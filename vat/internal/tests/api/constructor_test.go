package api

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// spawnWith spawns a puppet whose constructor also calls f.
func (tr *troupe) spawnWith(parent vat.Parent, name string, f func(ctx context.Context, p *puppet) error,
	opts ...vat.SpawnOption) (greeting.Greeter, error) {
	return vat.SpawnActor[greeting.Greeter](parent, puppetMethods, func(ctx context.Context, self vat.Actor) (*puppet, error) {
		p, _ := tr.construct(self)
		return p, f(ctx, p)
	}, append(opts, vat.Named(name))...)
}

// greetBriefly calls x, and gives up after a minute.
func greetBriefly(ctx context.Context, x greeting.Greeter) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	_, err := x.Greet(ctx, "")
	return err
}

// TestConstructorDeadlocks has constructors that call an actor which waits for them.
func TestConstructorDeadlocks(t *testing.T) {
	for name, try := range map[string]func(tr *troupe) error{
		"itself": func(tr *troupe) error {
			_, err := tr.spawnWith(tr.vat, "x", func(ctx context.Context, _ *puppet) error {
				return greetBriefly(ctx, vat.Self[greeting.Greeter](ctx))
			})
			return err
		},
		"a starting ancestor": func(tr *troupe) error {
			_, err := tr.spawnWith(tr.vat, "p", func(ctx context.Context, p *puppet) error {
				top := vat.Self[greeting.Greeter](ctx)
				_, err := tr.spawnWith(p.self, "a", func(_ context.Context, a *puppet) error {
					_, err := tr.spawnWith(a.self, "x", func(ctx context.Context, _ *puppet) error { return greetBriefly(ctx, top) })
					return err
				})
				return err
			})
			return err
		},
		"the parent whose method spawns it": func(tr *troupe) error {
			p, result := tr.mustSpawn(role{name: "p"}), make(chan error)
			self := tr.puppet("p").self
			self.Do(func() {
				_, err := tr.spawnWith(self, "x", func(ctx context.Context, _ *puppet) error { return greetBriefly(ctx, p) })
				result <- err
			})
			return <-result
		},
		"a sibling that restarts later": func(tr *troupe) error {
			tr.mustSpawn(role{name: "p", policy: actors.Policy{Children: actors.OneForAll}})
			self, result := tr.puppet("p").self, make(chan error, 1)
			a, _ := tr.spawnWith(self, "a", func(ctx context.Context, a *puppet) error {
				if a.instance == 2 {
					result <- greetBriefly(ctx, tr.ref("p/b"))
				}
				return nil
			})
			defer a.Release()
			b, _ := tr.spawn(self, role{name: "b"})
			_, _ = b.Greet(tr.Context(), "panic")
			defer tr.wantAnswer(b, "p/b#2")
			return <-result
		},
	} {
		onStage(t, func(tr *troupe) {
			if err := try(tr); !errors.Is(err, vat.Deadlock) {
				t.Errorf("a constructor's call of %s = %v, want a deadlock", name, err)
			}
		})
	}
}

// TestConstructorMayWait has calls that only look like deadlocks: by a goroutine of a slow constructor, and to a parent that
// is busy with something else.
func TestConstructorMayWait(t *testing.T) {
	onStage(t, func(tr *troupe) {
		p, background := tr.mustSpawn(role{name: "p"}), make(chan error, 1)
		defer tr.begin(p, "second second second")()
		x, err := tr.spawnWith(tr.puppet("p").self, "x", func(ctx context.Context, _ *puppet) error {
			go func() { background <- greetBriefly(ctx, vat.Self[greeting.Greeter](ctx)) }()
			synctest.Wait()
			return greetBriefly(ctx, p)
		})
		defer x.Release()
		if err := errors.Join(err, <-background); err != nil {
			t.Error(err)
		}
	})
}

// TestConstructorFloodsItself grows its own mailbox, and gets an error at the limit in bytes.
func TestConstructorFloodsItself(t *testing.T) {
	onStage(t, func(tr *troupe) {
		sent := 0
		_, err := tr.spawnWith(tr.vat, "x", func(ctx context.Context, _ *puppet) (err error) {
			for self := vat.Self[ticker.Subscriber](ctx); err == nil; sent++ {
				err = self.Update(vat.OneWay(ctx), 1)
			}
			return err
		}, vat.Admitting(actors.Admission{Calls: 10, Bytes: 1 << 16}))
		if tr.wantText("SpawnActor()", err, "Admission.Bytes: raise it, or send less at a time: x's constructor -> x's constructor"); sent < 1000 && engine.HasFastPath() || sent < 100 {
			t.Errorf("only %d messages were accepted", sent)
		}
	})
}
