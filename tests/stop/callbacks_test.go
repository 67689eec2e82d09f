package stop_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
)

// onHelper makes a call with an unrelated context, on another goroutine.
func onHelper(f call) error { return vat.Start(context.Background(), f)() }

// insist repeats a call on several goroutines, whatever it returns, until the result is called.
func (s stopTest) insist(callers int, f func(ctx context.Context, caller int) error) (end func()) {
	return s.steadily(callers, func(ctx context.Context, i int) error {
		time.Sleep(time.Duration(10+i) * time.Millisecond)
		_ = f(ctx, i)
		return nil
	})
}

// TestRunningTimerIsWork stops a node whose timer needs most of Grace for its calls to another node.
func TestRunningTimerIsWork(t *testing.T) {
	for _, via := range []string{"own context", "actor's context", "goroutine", "messages"} {
		t.Run(via, func(t *testing.T) {
			withAndWithoutInterceptor(t, func(s stopTest, interceptors []vat.ClientInterceptor) {
				one := s.Start("one", func(c *vatwork.Config) { c.ClientInterceptors = interceptors })
				var saves atomic.Int32
				s.serve(s.Start("two"), "archive", time.Second, func(context.Context) error { saves.Add(1); return nil })
				save, self := s.found(one, "archive"), s.spawnSelf(one)
				uploader := s.spawnSink(one, func(context.Context) error { return onHelper(save) })
				_, err := self.After(0, func(ctx context.Context) {
					time.Sleep(time.Second)
					for range 7 {
						switch via {
						case "own context":
							_ = save(ctx)
						case "actor's context":
							_ = save(self.Context())
						case "goroutine":
							_ = onHelper(save)
						case "messages":
							_ = uploader.Update(vat.OneWay(ctx), 0)
						}
					}
				})
				s.must(err)
				time.Sleep(time.Millisecond)
				if s.closeWithin(9*time.Second, one); saves.Load() != 7 {
					s.Errorf("%d of 7 records were saved", saves.Load())
				}
			})
		})
	}
}

func TestEndlessTimerIsNamed(t *testing.T) {
	for want, stop := range map[time.Duration]func(*vatwork.Node) error{
		9 * time.Second:  (*vatwork.Node).Close,
		30 * time.Second: func(n *vatwork.Node) error { return n.Vat().Shutdown(context.Background()) },
	} {
		simulateStop(t, func(s stopTest) {
			one := s.Start("one")
			_, err := s.spawnSelf(one).Every(time.Second, func(ctx context.Context) { <-ctx.Done() })
			s.must(err)
			time.Sleep(2 * time.Second)
			began := time.Now()
			err = stop(one)
			isNamed := strings.Contains(fmt.Sprint(err), "Actor.Every") && strings.Contains(fmt.Sprint(err), "GoUntilShutdown")
			if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || !isNamed || took < want || took > want+2*time.Second {
				s.Errorf("the stop returned %v after %v, want the timer named after %v", err, took, want)
			}
		})
	}
}

func TestTimerEndsWithStop(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one := s.Start("one")
		_, first := s.spawnSelf(one).After(0, func(ctx context.Context) { <-vat.GoUntilShutdown(ctx).Done() })
		_, second := s.spawnSelf(one).Every(time.Millisecond, func(ctx context.Context) {
			ctx, cancel := vat.UntilShutdown(ctx)
			defer cancel()
			<-ctx.Done()
		})
		s.must(errors.Join(first, second))
		time.Sleep(time.Second)
		s.closeWithin(time.Second, one)
	})
}

// TestTimersDontKeepEachOtherGoing has timers that overlap, and goroutines whose calls wait for the next tick.
func TestTimersDontKeepEachOtherGoing(t *testing.T) {
	simulateStop(t, func(s stopTest) {
		one := s.Start("one")
		s.serve(s.Start("two"), "archive", 80*time.Millisecond, nil)
		save, flushed := s.found(one, "archive"), make(chan struct{})
		var isStarted bool
		add := calling(s.spawnFunc(one, func(ctx context.Context) error {
			if self := vat.ActorOf(ctx); !isStarted {
				isStarted = true
				_, _ = self.Every(100*time.Millisecond, func(context.Context) {
					if err := save(self.Context()); err != nil {
						s.Errorf("a timer's call = %v", err)
					}
					close(flushed)
					flushed = make(chan struct{})
				})
			}
			next, began := flushed, time.Now()
			vat.Go(ctx)
			select {
			case <-next:
			case <-ctx.Done(): // Goroutines may call again while actors stop, but the stop doesn't wait for those calls.
				if waited := time.Since(began); waited > 10*time.Millisecond {
					s.Errorf("a call was canceled after it had waited for %v", waited)
				}
			}
			return nil
		}))
		for range 3 {
			_, err := s.spawnSelf(one).Every(100*time.Millisecond, func(ctx context.Context) { _ = save(ctx) })
			s.must(err)
			time.Sleep(33 * time.Millisecond)
		}
		defer s.insist(4, func(ctx context.Context, _ int) error { return add(ctx) })()
		time.Sleep(time.Second)
		s.closeWithin(time.Second, one)
	})
}

// TestMoveWaitsForChildsTimer stops a node while the child of a durable object is running a timer.
func TestMoveWaitsForChildsTimer(t *testing.T) {
	withAndWithoutSuccessor(t, func(s stopTest, one, front *vatwork.Node, offer func()) {
		flushed := make(chan error, 1)
		s.serveJobs(one, true, job{work: func(ctx context.Context) error {
			_, err := vat.SpawnPrivate(vat.ActorOf(ctx), func(_ context.Context, self vat.Actor) (int, error) {
				_, err := self.After(0, func(ctx context.Context) { time.Sleep(3 * time.Second); flushed <- ctx.Err() })
				return 0, err
			})
			return err
		}})
		s.must(<-s.begin(starting(front, "key", 1)))
		one.BeforeStop(func(context.Context) { offer() })
		s.closeWithin(5*time.Second, one)
		s.must(<-flushed)
	})
}

// TestIdleSweepSparesTimerInStop lets an object become idle while the stop waits for its timer.
func TestIdleSweepSparesTimerInStop(t *testing.T) {
	longtests.Extra(t)
	simulateStop(t, func(s stopTest) {
		one, flushed := s.Start("one", func(c *vatwork.Config) { c.Grace = 5 * time.Minute }), make(chan error, 1)
		s.serveJobs(one, true, job{work: func(ctx context.Context) error {
			_, err := vat.ActorOf(ctx).After(0, func(ctx context.Context) { time.Sleep(150 * time.Second); flushed <- ctx.Err() })
			return err
		}})
		s.must(<-s.begin(starting(one, "key", 1)))
		closed := s.begin(func(context.Context) error { return one.Close() })
		s.must(errors.Join(<-flushed, <-closed))
	})
}
