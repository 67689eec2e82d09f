package streams_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/files"
	"github.com/vatwork/vatwork/internal/follow"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/tests/twoparty"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

func losePower(w *world, host string)    { w.Partition(host) }
func loseDatabase(w *world, host string) { w.BreakDatabase(nodetest.DatabaseHangs, host) }

var failovers = []struct {
	name string
	kind kind
	fail func(w *world, host string)
}{
	{"Find, power", byFind, losePower},
	{"At, power", byAt, func(w *world, host string) { losePower(w, host); loseDatabase(w, host) }},
	{"At, database", byAt, loseDatabase},
	{"grant, database", byGrant, loseDatabase},
}

var senders = []struct {
	name string
	sender
}{
	{"member", member}, {"interceptor", intercepted}, {"client", client}, {"two-party peer", twoPartyPeer},
	{"two relays", behindFront("front")}, {"proxy", behindFront("behind")}, {"the host itself", firstHost},
}

// upload has 32 senders write three items as the host fails. Each then waits for another time, up to 16 seconds, and calls done. Every
// second one first writes a fourth item. A sender gives up at its first error.
func (w *world) upload(open func() twoparty.Upload, fail func()) {
	var all [32]twoparty.Upload
	for i := range all {
		all[i] = open()
		fixture.Must(all[i].Done(w.Context()))
	}
	fail()
	var uploads sync.WaitGroup
	var holes atomic.Int32
	for i, u := range all {
		write := func(n int) bool { return u.Write(w.Context(), item(i, n)) == nil }
		uploads.Go(func() {
			if !write(1) || !write(2) || !write(3) {
				return
			}
			time.Sleep(time.Duration(i) * 500 * time.Millisecond)
			if i%2 == 1 && !write(4) {
				return
			}
			if _, err := u.Done(w.Context()); err == nil && w.storedBy(i) != 3+i%2 {
				holes.Add(1)
			}
		})
	}
	time.AfterFunc(30*time.Second, w.Heal)
	uploads.Wait()
	if n := holes.Load(); n > 0 {
		w.Errorf("done has succeeded for %d streams with a hole", n)
	}
	w.wantNoneMisplaced()
}

// TestNoHoles lets the host fail with items unanswered. Neither done nor further items may overtake them at the next host.
func TestNoHoles(t *testing.T) {
	for i, f := range failovers {
		for k, s := range senders {
			if s.name == "the host itself" && strings.HasSuffix(f.name, "power") || s.name == "client" && strings.HasPrefix(f.name, "At") {
				continue
			}
			t.Run(f.name+", "+s.name, func(t *testing.T) {
				longtests.Half(t, i, k)
				simulate(t, f.kind, func(w *world, host string) { w.upload(s.sender(w, host), func() { f.fail(w, host) }) })
			})
		}
	}
}

// awaitNextHost returns when u has reached another host than the given one.
func (w *world) awaitNextHost(u twoparty.Upload, former string) {
	for {
		ctx, cancel := context.WithTimeout(w.Context(), 100*time.Millisecond)
		host, err := u.Done(ctx)
		if cancel(); err == nil && string(rune(host)) != former {
			return
		}
	}
}

// TestOthersDontWait has streams wait for a silent host, with more items than the next host's mailbox has room for. Other callers use
// that host meanwhile.
func TestOthersDontWait(t *testing.T) {
	for i, f := range failovers {
		for k, s := range senders[:2] {
			t.Run(f.name+", "+s.name, func(t *testing.T) {
				longtests.Half(t, i, k)
				simulate(t, f.kind, func(w *world, host string) {
					w.wantOthersServed(s.sender(w, host), host, func() { f.fail(w, host) }, func(u twoparty.Upload) { w.awaitNextHost(u, host) })
				})
			})
		}
	}
}

// wantOthersServed has 40 streams write an item to the host as it fails, and more items once move has returned.
func (w *world) wantOthersServed(open func() twoparty.Upload, host string, fail func(), move func(other twoparty.Upload)) {
	ctx, other, waiting := w.Context(), open(), make([]twoparty.Upload, 40)
	for i := range waiting {
		waiting[i] = open()
		fixture.Must(waiting[i].Done(ctx))
	}
	fixture.Must(other.Done(ctx))
	fail()
	var writers sync.WaitGroup
	for i, u := range waiting { // A goroutine's calls through At follow its own items.
		writers.Go(func() { fixture.Check(w.T, u.Write(ctx, item(1+i, 1))) })
	}
	writers.Wait()
	move(other)
	done := vat.Start(ctx, func(ctx context.Context) error { _, err := waiting[0].Done(ctx); return err })
	defer writers.Wait()
	for i, u := range waiting[1:] {
		writers.Go(func() {
			for n := 2; n < 50 && u.Write(ctx, item(2+i, n)) == nil; n++ {
			}
		})
	}
	w.awaitNextHost(other, host)
	time.Sleep(100 * time.Millisecond)
	began := time.Now()
	for n := 1; n < 5; n++ {
		fixture.Check(w.T, other.Write(vat.OneWay(ctx), item(0, n)))
	}
	fixture.Check(w.T, other.Write(ctx, item(0, 5)))
	if _, err := other.Done(ctx); err != nil || w.storedBy(0) != 5 || time.Since(began) > 200*time.Millisecond {
		w.Errorf("another stream has ended with %v after %v", err, time.Since(began))
	}
	if err := done(); err == nil || errors.Is(err, vat.NotRun) || time.Since(began) < 200*time.Millisecond {
		w.Errorf("done returned %v after %v, want it to wait for the item's error", err, time.Since(began))
	}
}

// standbyOnly serves the log at a, until a test publishes it at b.
func standbyOnly(w *world) {
	w.publish("a", vatwork.AsStandby())
	w.open = func(at vatwork.Finder) twoparty.Upload { return vatwork.Find[twoparty.Upload](at, "log") }
}

// TestOthersDontWaitForEarlyItems is like TestOthersDontWait, for items that are written in the second that Find takes to leave a host.
func TestOthersDontWaitForEarlyItems(t *testing.T) {
	simulate(t, standbyOnly, func(w *world, host string) {
		w.wantOthersServed(member(w, host), host, func() { losePower(w, host) }, func(twoparty.Upload) {
			w.publish("b", vatwork.InGroup())
			time.Sleep(500 * time.Millisecond)
		})
	})
}

// TestStreamGoesOnAfterLateAnswers cuts a sender off from a healthy host for a moment, just as the name gets a better one.
// Some of its items are one-way.
func TestStreamGoesOnAfterLateAnswers(t *testing.T) {
	simulate(t, standbyOnly, func(w *world, _ string) {
		u := w.open(w.front)
		fixture.Must(u.Done(w.Context()))
		w.PartitionOneWay("front", "a")
		w.publish("b", vatwork.InGroup())
		time.AfterFunc(2500*time.Millisecond, w.Heal)
		for n := 1; n <= 50; n++ {
			ctx := w.Context()
			if n%10 == 5 {
				ctx = vat.OneWay(ctx)
			}
			w.writeToLog(ctx, u, item(0, n))
			time.Sleep(40 * time.Millisecond)
		}
		if err := u.WaitStreaming(w.Context()); err != nil || w.storedBy(0) != 50 {
			w.Errorf("WaitStreaming() = %v, with %d of 50 items", err, w.storedBy(0))
		}
		w.wantNoneMisplaced()
	})
}

// TestStreamLeavesStuckObject gives the name to another node while the former object, whose node answers, hangs in an item.
func TestStreamLeavesStuckObject(t *testing.T) {
	simulate(t, byFind, func(w *world, _ string) {
		hangs := make(chan struct{})
		defer close(hangs)
		w.work = func(_ context.Context, host string) {
			if host == "a" {
				<-hangs
			}
		}
		u := w.open(w.front)
		fixture.Check(w.T, u.Write(w.Context(), item(0, 1)))
		time.Sleep(time.Second)
		go w.Node("a").Close()
		time.Sleep(2 * time.Second)
		w.wantMoved("the next item", u.Write(w.Context(), item(0, 2)))
		fixture.Check(w.T, w.open(w.front).Write(w.Context(), item(1, 1)))
		if time.Sleep(time.Second); w.storedBy(1) != 1 {
			w.Error("the next stream waits for the stuck one")
		}
	})
}

// TestSenderStartsOverAfterStuckObject is like TestStreamLeavesStuckObject, for a sender that keeps its reference. The stuck item
// fails after all, which the sender must learn.
func TestSenderStartsOverAfterStuckObject(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		ctx, host, front := t.Context(), sim.Start("host", quiet), sim.Start("front", quiet)
		var stored atomic.Int32
		outcome := make(chan error)
		defer close(outcome)
		publish := func(write func() error) {
			sink := files.SinkFunc(func(context.Context, []byte) error { return write() })
			fixture.Check(t, vatwork.Publish(ctx, host, "log", sink))
			time.Sleep(5 * time.Second)
		}
		publish(func() error { return <-outcome })
		log := vatwork.Find[files.Sink](front, "log")
		fixture.Check(t, log.Write(ctx, nil))
		time.Sleep(time.Second)
		for move := range int32(2) {
			publish(func() error { stored.Add(1); return nil })
			patient, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			if sent, waited := log.Write(ctx, nil), log.WaitStreaming(patient); !errors.Is(sent, vat.StreamMoved) || !errors.Is(waited, vat.StreamMoved) {
				t.Fatalf("Write() = %v, and WaitStreaming() = %v; want StreamMoved", sent, waited)
			}
			fixture.Check(t, log.Write(ctx, nil))
			if time.Sleep(time.Second); stored.Load() != move+1 {
				t.Fatal("the next stream has not reached the new object")
			}
		}
		outcome <- errors.New("disk full")
		time.Sleep(time.Second)
		if err := front.Close(); err == nil {
			t.Error("Close doesn't report the item that has failed")
		}
	})
}

// A concurrentLog's items call Go, and take some time. Its calls record that they have begun.
type concurrentLog struct {
	twoparty.UploadServer
	takes time.Duration
	begun chan uint32
}

func (l concurrentLog) Write(ctx context.Context, n uint32) error {
	l.begun <- n
	vat.Go(ctx)
	time.Sleep(l.takes)
	return nil
}

func (concurrentLog) Done(context.Context) (uint32, error) { return 0, nil }

// TestMoveKeepsOrderOfHeldCalls moves a name while a call waits for a running item, and a message waits behind that call.
// If the call is withdrawn, the next message follows an unfinished stream, and must not reach the new object.
func TestMoveKeepsOrderOfHeldCalls(t *testing.T) {
	for takes, want := range map[time.Duration][]uint32{2 * time.Second: {1, 2, 3}, 7 * time.Second: {1}} {
		nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
			ctx, former, next, log := t.Context(), sim.Start("former"), sim.Start("next"), concurrentLog{takes: takes, begun: make(chan uint32, 3)}
			fixture.Check(t, vatwork.Publish(ctx, former, "log", twoparty.NewUpload(log), vatwork.AsStandby()))
			u := vatwork.Find[twoparty.Upload](next, "log")
			fixture.Check(t, u.Write(ctx, 1))
			done := vat.Start(ctx, func(ctx context.Context) error { return errorOfDone(ctx, u) })
			fixture.Check(t, sendWrite(ctx, u, 2))
			time.Sleep(100 * time.Millisecond)
			fixture.Check(t, vatwork.Publish(ctx, next, "log", twoparty.NewUpload(log), vatwork.InGroup()))
			time.Sleep(500 * time.Millisecond)
			fixture.Check(t, sendWrite(ctx, u, 3))
			err := done()
			time.Sleep(3 * takes)
			var order []uint32
			for len(log.begun) > 0 {
				order = append(order, <-log.begun)
			}
			dead := int(next.Vat().DeadLetters())
			if !slices.Equal(order, want) || dead != 3-len(want) || errors.Is(err, vat.NotRun) != (dead > 0) {
				t.Errorf("the calls began in the order %v, with %d dead letters, and Done returned %v; want %v", order, dead, err, want)
			}
		})
	}
}

// TestAnnouncedMoveKeepsOrder stops the host on a lossy network, so that its answers are late. All items arrive in order, whether
// they are one-way or not.
func TestAnnouncedMoveKeepsOrder(t *testing.T) {
	for name, serve := range map[string]kind{"Find": byFind, "At": byAt} {
		t.Run(name, func(t *testing.T) {
			simulate(t, serve, func(w *world, host string) {
				const items = 1000
				w.work = func(context.Context, string) { time.Sleep(2 * time.Millisecond) }
				w.Degrade(0.05, 20*time.Millisecond)
				u, closed := w.open(w.front), make(chan error, 1)
				for n := 1; n <= items; n++ {
					ctx := w.Context()
					if n == items/4 {
						go func() { closed <- w.Node(host).Close() }()
					} else if n%10 == 0 {
						ctx = vat.OneWay(ctx)
					}
					if name == "At" { // Its items are stored, so it stays the same object.
						fixture.Check(w.T, u.Write(ctx, item(0, n)))
					} else {
						w.writeToLog(ctx, u, item(0, n))
					}
					time.Sleep(time.Millisecond)
				}
				if err := u.WaitStreaming(w.Context()); err != nil || w.storedBy(0) != items {
					w.Errorf("WaitStreaming() = %v, with %d of %d items", err, w.storedBy(0), items)
				}
				if _, err := u.Done(w.Context()); err != nil {
					w.Errorf("Done() = %v", err)
				}
				fixture.Check(w.T, <-closed)
				w.wantNoneMisplaced()
			})
		})
	}
}

// TestManyStreams has more streams fail at once than a vat remembers.
func TestManyStreams(t *testing.T) {
	longtests.Extra(t)
	simulate(t, byAt, func(w *world, host string) {
		var all []twoparty.Upload
		for key := 0; len(all) < 6000; key++ {
			if u := logs.At(w.front, fmt.Sprint(key/100)); string(rune(fixture.Must(u.Done(w.Context())))) == host {
				all = append(all, u)
			}
		}
		losePower(w, host)
		loseDatabase(w, host)
		for i, u := range all {
			fixture.Check(w.T, u.Write(w.Context(), item(i, 1)))
		}
		w.awaitNextHost(w.open(w.front), host)
		for i, u := range all {
			fixture.Check(w.T, u.Write(w.Context(), item(i, 2)))
		}
		time.Sleep(time.Minute)
		w.wantNoneMisplaced()
	})
}

// TestRecipientOvertakesWaitingItems is like TestStreamGoesOnAfterLateAnswers, for an object that stays the same, and a final call that
// passes the reference on. The recipient's calls don't wait with the items.
func TestRecipientOvertakesWaitingItems(t *testing.T) {
	serve := func(w *world) {
		w.offer("a", "file", w.actorOf("a", writer{file: &w.file}), vatwork.AsStandby())
		w.open = func(at vatwork.Finder) twoparty.Upload {
			return names.FindBehind[twoparty.Upload](at.Vat(), at.Directory, "file", func(ctx context.Context, c ref.Ref) (ref.Ref, error) {
				follow.MarkDurable(ctx)
				return c, nil
			})
		}
	}
	simulateFile(t, serve, func(w *world) {
		u := passedInCall(w)()
		w.wantWhole("the first upload", u, 1, 2, 3, 4)
		w.PartitionOneWay("front", "a")
		fixture.Check(w.T, u.send(1))
		w.offer("b", "file", w.actorOf("b", writer{file: &w.file}), vatwork.InGroup())
		time.AfterFunc(2500*time.Millisecond, w.Heal)
		time.Sleep(1500 * time.Millisecond)
		w.wantFailure(uploader{name: "passed on", passes: true}, u, hasMoved, 2, 3, 4)
	})
}
