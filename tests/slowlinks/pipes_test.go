package slowlinks_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

const (
	cutOff  = "results were still on their way to 1 slow peers or web pages"
	dropped = "results are dropped"
)

// hasty limits make a connection close right after an Abort, unless it lingers.
var hasty = transport.Limits{CloseGrace: 10 * time.Millisecond}

// newVat returns a vat for a two-party peer. A pipe can't be half closed, so the other side waits for this vat's CloseGrace.
func newVat(t *testing.T) *vat.Vat {
	v := fixture.Must(vat.New(vat.Config{Logger: slog.New(slog.DiscardHandler), TwoParty: transport.Config{Limits: hasty}}))
	t.Cleanup(func() { kernel.Of(v).Abort() })
	return v
}

// attach returns the bootstrap capability of a two-party peer.
func attach(t *testing.T, v *vat.Vat, conn net.Conn) greeting.Greeter {
	c, err := v.AttachTwoParty(conn)
	fixture.Check(t, err)
	return vat.FromClient[greeting.Greeter](v, c)
}

// A world has a simulated node, whose peers and pages connect over one line of 200 kB/s.
type world struct {
	*testing.T
	node   *vatwork.Node
	log    fixture.Log
	line   line
	object reports
	exit   func() // ends the node's process
}

func simulate(t *testing.T, grace time.Duration, f func(w *world)) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		w := &world{T: t, line: line{rate: 200 << 10}, exit: func() {}}
		w.node = sim.Start("node", func(c *vatwork.Config) { c.Grace, c.Logger = grace, slog.New(slog.NewTextHandler(&w.log, nil)) })
		f(w)
	})
}

func (w *world) connect(l fixture.Listener) net.Conn {
	near, a := net.Pipe()
	b, far := net.Pipe()
	w.line.join(w.T, a, b)
	l <- far
	return near
}

func (w *world) serveSite() fixture.Listener {
	l := make(fixture.Listener)
	w.exit = serveSite(w.T, w.node, &w.object, l).exit
	return l
}

// serveToPeer returns a two-party peer's reference to x.
func (w *world) serveToPeer(x greeting.Greeter) greeting.Greeter {
	l := make(fixture.Listener)
	go vatwork.ServeTwoParty(w.node, closedOnce{l, sync.OnceValue(l.Close)}, x)
	return attach(w.T, newVat(w.T), w.connect(l))
}

type closedOnce struct {
	fixture.Listener
	close func() error
}

func (l closedOnce) Close() error { return l.close() }

// callers place an order, and return when its methods have run.
var callers = map[string]func(w *world, o order) (wait func() int){
	"peer": func(w *world, o order) func() int {
		defer w.object.await(w.T, o)
		return o.fetch(w.T, w.serveToPeer(greeting.NewGreeter(&w.object)))
	},
	"page": func(w *world, o order) func() int {
		defer w.object.await(w.T, o)
		return o.fetchAsPage(w.T, openPage(w.T, w.connect(w.serveSite())))
	},
}

// forCallers runs f for a peer and for a page.
func forCallers(t *testing.T, grace time.Duration, f func(w *world, fetch func(order) (wait func() int))) {
	for name, caller := range callers {
		t.Run(name, func(t *testing.T) {
			simulate(t, grace, func(w *world) { f(w, func(o order) func() int { return caller(w, o) }) })
		})
	}
}

// close stops the node, checks that this takes the given virtual time, and ends the process.
func (w *world) close(least, most time.Duration) error {
	w.Helper()
	defer w.exit()
	began := time.Now()
	err := w.node.Close()
	if took := time.Since(began); took < least || took > most {
		w.Errorf("Close() = %v after %v, want it to take %v to %v", err, took, least, most)
	}
	return err
}

func (w *world) wantWarnings(n int) {
	w.Helper()
	if got := strings.Count(w.log.String(), dropped); got != n {
		w.Errorf("the log has %d warnings of dropped results, want %d:\n%s", got, n, &w.log)
	}
}

// album takes 20 seconds on the line.
var album = order{count: 20, size: 200 << 10}

func TestStopWaitsWhileResultsMove(t *testing.T) {
	for _, o := range []order{album, {count: 1, size: 4000 << 10}} {
		t.Run(fmt.Sprint(o), func(t *testing.T) {
			forCallers(t, time.Minute, func(w *world, fetch func(order) func() int) {
				wait := fetch(o)
				if err, got := w.close(19*time.Second, 21*time.Second), wait(); err != nil || got != o.count {
					w.Errorf("Close() = %v, and %d of %d results have arrived", err, got, o.count)
				}
				w.wantWarnings(0)
			})
		})
	}
}

// TestStopWaitsBehindProxy has a proxy that takes all results at once. Only the caller's own messages show that it is still reading.
func TestStopWaitsBehindProxy(t *testing.T) {
	forCallers(t, time.Minute, func(w *world, fetch func(order) func() int) {
		w.line.buffer = 16 << 20
		wait := fetch(album)
		time.Sleep(2 * time.Second)
		if err, got := w.close(17*time.Second, 19*time.Second), wait(); err != nil || got != album.count {
			w.Errorf("Close() = %v, and %d of %d results have arrived", err, got, album.count)
		}
	})
}

// TestStopWaitsForFirstResultBehindProxy stops before the caller has got any result, and so before it has released one.
func TestStopWaitsForFirstResultBehindProxy(t *testing.T) {
	forCallers(t, time.Minute, func(w *world, fetch func(order) func() int) {
		w.line.buffer = 16 << 20
		o := order{count: 3, size: 600 << 10}
		wait := fetch(o)
		if err, got := w.close(8*time.Second, 10*time.Second), wait(); err != nil || got != o.count {
			w.Errorf("Close() = %v, and %d of %d results have arrived", err, got, o.count)
		}
	})
}

// TestDeadlineIsReported gives the results less time than they need. Shutdown methods don't wait for them.
func TestDeadlineIsReported(t *testing.T) {
	forCallers(t, 10*time.Second, func(w *world, fetch func(order) func() int) {
		wait, flushed := fetch(album), make(chan time.Time, 1)
		_, err := vat.Spawn[greeting.Greeter](w.node.Vat(), greeting.GreeterMethods,
			func() greeting.GreeterServer { return journal{new(reports), flushed} }, vat.KeepAlive())
		fixture.Check(w.T, err)
		began := time.Now()
		err = w.close(9*time.Second, 9500*time.Millisecond)
		if fixture.WantError(w.T, err, cutOff); !errors.Is(err, context.DeadlineExceeded) || wait() == album.count {
			w.Errorf("Close() = %v, want the deadline, and missing results", err)
		}
		if took := (<-flushed).Sub(began); took > time.Second {
			w.Errorf("the Shutdown method has run after %v", took)
		}
		w.wantWarnings(0)
	})
}

type journal struct {
	*reports
	flushed chan<- time.Time
}

func (j journal) Shutdown() { j.flushed <- time.Now() }

// TestFrozenCallerIsOnlyLogged closes a laptop in the middle of the stop.
func TestFrozenCallerIsOnlyLogged(t *testing.T) {
	forCallers(t, 10*time.Second, func(w *world, fetch func(order) func() int) {
		fetch(album)
		time.AfterFunc(2*time.Second, func() { w.line.isFrozen.Store(true) })
		fixture.Check(w.T, w.close(6*time.Second, 7500*time.Millisecond))
		w.wantWarnings(1)
	})
}

// TestNothingToWaitFor stops a node whose caller has no bulk of results on the way. Only a frozen peer takes CloseGrace.
func TestNothingToWaitFor(t *testing.T) {
	for name, c := range map[string]struct {
		order
		age      time.Duration
		isFrozen bool
	}{
		"idle":                      {order{1, 1 << 20}, 6 * time.Second, false},
		"frozen long after results": {order{1, 1 << 20}, 2 * time.Minute, true},
		"frozen with small results": {order{5, 100}, 0, true},
	} {
		t.Run(name, func(t *testing.T) {
			forCallers(t, 10*time.Second, func(w *world, fetch func(order) func() int) {
				w.line.buffer = 64 << 10 // for the last messages, as the kernel has
				go fetch(c.order)()
				time.Sleep(c.age)
				w.line.isFrozen.Store(c.isFrozen)
				most := 200 * time.Millisecond
				if c.isFrozen {
					most += time.Second
				}
				fixture.Check(w.T, w.close(0, most))
				w.wantWarnings(0)
			})
		})
	}
}

func TestAbortDoesntWait(t *testing.T) {
	forCallers(t, -1, func(w *world, fetch func(order) func() int) {
		fetch(album)
		fixture.Check(w.T, w.close(0, 1200*time.Millisecond))
	})
}

// TestCloseEndsTheWait closes the vat while its stop waits for a slow caller.
func TestCloseEndsTheWait(t *testing.T) {
	forCallers(t, time.Minute, func(w *world, fetch func(order) func() int) {
		fetch(album)
		time.AfterFunc(3*time.Second, func() { kernel.Of(w.node.Vat()).Abort() })
		err := w.close(3*time.Second, 3200*time.Millisecond)
		if fixture.WantError(w.T, err, cutOff); !errors.Is(err, context.Canceled) {
			w.Errorf("Close() = %v, want a cancellation", err)
		}
	})
}

// TestUploadsWaitOnlyAheadOfResults stops a node that has given up on a long upload to its peer.
func TestUploadsWaitOnlyAheadOfResults(t *testing.T) {
	for name, isResultLast := range map[string]bool{"result first": false, "upload first": true} {
		t.Run(name, func(t *testing.T) {
			simulate(t, time.Minute, func(w *world) {
				peers, methods := make(chan ticker.Subscriber, 1), greeting.GreeterMethods(nil, &w.object)
				found := w.serveToPeer(fixture.Must(vat.Spawn[greeting.Greeter](w.node.Vat(),
					func(_ []ref.Method, g gate) []ref.Method { return ticker.TickerMethods(methods, g) }, func() gate { return peers })))
				fixture.Check(w.T, ticker.Ticker(found).Subscribe(w.Context(), ticker.Subscriber(greeting.NewGreeter(new(reports)))))
				fixture.Must(found.Greet(w.Context(), "1000000"))
				ctx, cancel := context.WithTimeout(w.Context(), time.Second)
				defer cancel()
				if _, err := greeting.Greeter(<-peers).Greet(ctx, strings.Repeat("y", 4000<<10)); err == nil {
					w.Fatal("the upload was too fast")
				}
				if !isResultLast {
					fixture.Check(w.T, w.close(0, 1200*time.Millisecond))
					return
				}
				receipt := order{count: 1, size: 10}
				wait := receipt.fetch(w.T, found)
				w.object.await(w.T, order{count: 2})
				if err, got := w.close(18*time.Second, 20*time.Second), wait(); err != nil || got != 1 {
					w.Errorf("Close() = %v, and %d results have arrived", err, got)
				}
			})
		})
	}
}

// A gate passes on the objects of its callers.
type gate chan<- ticker.Subscriber

func (g gate) Subscribe(_ context.Context, x ticker.Subscriber) error {
	g <- x
	return nil
}

// TestBatchArrives stops a node while a page reads the answer to its batch, all of which has to leave the server's own buffer.
func TestBatchArrives(t *testing.T) {
	simulate(t, time.Minute, func(w *world) {
		const size = 64<<10 + 1000
		w.line.rate = 1 << 10
		client, got := clientOver(w.connect(w.serveSite())), make(chan int, 1)
		go func() {
			answer := fixture.Must(client.Post("http://localhost/reports", "", strings.NewReader(fmt.Sprintf(pageCall+"\n"+`["pull",1]`, size))))
			defer answer.Body.Close()
			text, _ := io.ReadAll(answer.Body) // The length shows a failure.
			got <- len(text)
		}()
		w.object.await(w.T, order{})
		fixture.Check(w.T, w.close(0, time.Minute))
		if n := <-got; n < size {
			w.Errorf("the page got %d of %d bytes", n, size)
		}
	})
}
