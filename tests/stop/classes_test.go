package stop_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// spawnJob returns an actor that does one step for each message, and sends itself the next while steps are left.
func (s stopTest) spawnJob(n *vatwork.Node, name string, left *atomic.Int32) ticker.Subscriber {
	step := funcActor(func(ctx context.Context) error {
		time.Sleep(40 * time.Millisecond)
		if left.Add(-1) == 0 {
			return nil
		}
		return vat.Self[ticker.Subscriber](ctx).Update(vat.OneWay(ctx), 0)
	})
	x, err := vat.Spawn[ticker.Subscriber](n.Vat(), ticker.SubscriberMethods, func() ticker.SubscriberServer { return step }, vat.Named(name))
	s.must(err)
	s.Cleanup(x.Release)
	return x
}

// TestChainOfMessagesFinishes stops a node during one job, and lets a goroutine begin a longer one during the stop.
func TestChainOfMessagesFinishes(t *testing.T) {
	withAndWithoutInterceptor(t, func(s stopTest, interceptors []vat.ClientInterceptor) {
		one := s.Start("one", func(c *vatwork.Config) { c.ClientInterceptors = interceptors })
		var first, second atomic.Int32
		first.Store(50)
		second.Store(150)
		later := s.spawnJob(one, "second", &second)
		s.must(s.spawnJob(one, "first", &first).Update(vat.OneWay(s.Context()), 0))
		time.AfterFunc(time.Second, func() { _ = later.Update(vat.OneWay(s.Context()), 0) })
		s.closeWithin(8*time.Second, one)
		if first.Load() != 0 || second.Load() != 0 {
			s.Errorf("%d and %d steps did not run", first.Load(), second.Load())
		}
	})
}

func TestEndlessChainIsNamed(t *testing.T) {
	withAndWithoutInterceptor(t, func(s stopTest, interceptors []vat.ClientInterceptor) {
		one := s.Start("one", func(c *vatwork.Config) { c.ClientInterceptors = interceptors })
		s.must(s.spawnJob(one, "importer", new(atomic.Int32)).Update(vat.OneWay(s.Context()), 0))
		err := one.Close()
		for _, want := range []string{"importer", "Subscriber.update", "self.Context()"} {
			if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), want) {
				s.Errorf("Close() = %v, want a cutoff that mentions %s", err, want)
			}
		}
	})
}

// TestOwnGoroutinesAreNoWork keeps an actor's mailbox busy with calls that have the actor's context.
func TestOwnGoroutinesAreNoWork(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, ended := s.Start("one"), make(chan error)
		var self vat.Actor
		x, err := vat.SpawnPrivate(one.Vat(), func(_ context.Context, a vat.Actor) (*int, error) { self = a; return new(int), nil })
		s.must(err)
		for range 3 {
			go func() {
				var err error
				for err == nil {
					_, err = vat.Ask(self.Context(), x, func(*int, context.Context) (int, error) { time.Sleep(10 * time.Millisecond); return 0, nil })
				}
				ended <- err
			}()
		}
		time.Sleep(time.Second)
		s.closeWithin(time.Second, one)
		for range 3 {
			if err := <-ended; !errors.Is(err, vatwork.ErrClosed) {
				s.Errorf("the last call = %v, want ErrClosed", err)
			}
		}
	})
}

// TestMonitorsDontProlongStop monitors a broken reference again whenever its monitor fires.
func TestMonitorsDontProlongStop(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one := s.Start("one")
		self, gone := s.spawnSelf(one), ref.Broken(errors.New("gone"))
		var again func(context.Context, error)
		again = func(context.Context, error) {
			_, _ = vat.Monitor(self, gone, again)
			time.Sleep(10 * time.Millisecond)
		}
		again(s.Context(), nil)
		s.closeWithin(time.Second, one)
	})
}

// TestShutdownWithReturnedMethodsContext passes Shutdown the context of a method whose caller has gone on. That caller isn't
// waiting for the stop, so it keeps its turn, and the stop waits for it.
func TestShutdownWithReturnedMethodsContext(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one, kept := s.Start("one"), make(chan context.Context, 2)
		quit := calling(s.spawnFunc(one, func(ctx context.Context) error { kept <- context.WithoutCancel(ctx); return nil }))
		slow := calling(s.spawnFunc(one, func(context.Context) error { time.Sleep(time.Second); return nil }))
		var running atomic.Int32
		other := calling(s.spawnFunc(one, func(ctx context.Context) error {
			defer running.Add(-1)
			if running.Add(1) > 1 {
				return errors.New("two methods of one actor run at once")
			}
			return errors.Join(quit(context.Background()), slow(ctx)) // The second call reuses the memory of the first.
		}))
		first, second := s.begin(other), s.begin(other)
		s.must(errors.Join(one.Vat().Shutdown(<-kept), <-first, <-second))
	})
}
