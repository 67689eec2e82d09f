package saved

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/saved/internal/home"
	"github.com/vatwork/vatwork/saved/internal/keyed"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

var errMail = errors.New("the mail server is down")

// A step is what a method of a worker does.
type step func(ctx context.Context, w *worker) error

// after sets the next time to wake.
func after(d time.Duration) step {
	return func(ctx context.Context, w *worker) error { return Write(ctx, Reminder("wake", Now(ctx).Add(d))) }
}

func never(ctx context.Context, w *worker) error  { return Write(ctx, Reminder("wake", time.Time{})) }
func remove(ctx context.Context, _ *worker) error { return Remove(ctx) }
func fail(context.Context, *worker) error         { return errMail }

// crash ends the node while the method runs.
func crash(ctx context.Context, w *worker) error {
	w.disk.isLost.Store(true)
	<-ctx.Done()
	return ctx.Err()
}

// A worker notes when it is woken. Its runs take these steps.
type worker struct {
	chat.RoomServer
	*workers
	disk *disk
}

type workers struct {
	began   time.Time
	runs    [][]step // of OnReminder, in order
	between []step   // of a call half a second after the first run
	woken   []time.Duration
	clock   *clock.Clock // nil: the real one
}

func (w *worker) take(ctx context.Context, steps []step) error {
	for _, s := range steps {
		if err := s(ctx, w); err != nil {
			return err
		}
	}
	return nil
}

func (w *worker) Say(ctx context.Context, text string) (uint32, error) {
	if text == "between" {
		return 0, w.take(ctx, w.between)
	}
	return 0, Write(ctx, Reminder("wake", Now(ctx)))
}

func (w *worker) OnReminder(ctx context.Context, _ string) error {
	w.woken = append(w.woken, time.Since(w.began))
	if n := len(w.woken); n <= len(w.runs) {
		return w.take(ctx, w.runs[n-1])
	}
	return nil
}

// A disk is a database that a crashed node does not reach.
type disk struct {
	Database
	isLost atomic.Bool
}

func (d *disk) Set(ctx context.Context, entries ...Entry) error {
	if d.isLost.Load() {
		return errors.New("the node has crashed")
	}
	return d.Database.Set(ctx, entries...)
}

func (d *disk) Close() error { return nil }

// serve serves the workers at a new node with the entries of db.
func (w *workers) serve(t *testing.T, db Database) (at func(key string) chat.Room, d *disk, end func()) {
	t.Helper()
	memory := transport.NewMemory()
	network, err := memory.Vat("node", transport.Config{Name: "node"})
	if err != nil {
		t.Fatal(err)
	}
	quiet := slog.New(slog.DiscardHandler)
	v, err := vat.New(vat.Config{Network: network, Directory: memory, Logger: quiet})
	if err != nil {
		t.Fatal(err)
	}
	if w.clock != nil {
		kernel.Of(v).Clock.Store(w.clock)
	}
	d = &disk{Database: db}
	kind := KindOf("worker", chat.RoomMethods, func(context.Context, chat.Recipe) (chat.RoomServer, error) {
		return &worker{workers: w, disk: d}, nil
	})
	options := ServeOptions{Shared: &home.SoleOwner{Database: d}, Logger: quiet}
	s, err := StartAt(t.Context(), v, func() []string { return nil }, func() bool { return false }, options, kind)
	if err != nil {
		t.Fatal(err)
	}
	guide := NewGuide(v, func(context.Context, string) (storeapi.Host, error) {
		return vat.FromClient[storeapi.Host](v, vat.ToClient(v, storeapi.NewHost(s))), nil
	})
	return func(key string) chat.Room { return chat.Room{Ref: guide.At("worker", key)} }, d, func() {
		kernel.Of(v).Abort()
		_ = s.Leave()
	}
}

// TestWakeRetried has OnReminder change its next time, and then fail or crash. In fake time, it runs again after a second, and its next time is kept.
func TestWakeRetried(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	const s, m = time.Second, time.Minute
	keyed.ExactRetries = true
	defer func() { keyed.ExactRetries = false }()
	for _, c := range []struct {
		name    string
		runs    [][]step
		between []step
		want    []time.Duration
	}{
		{"success", [][]step{{after(5 * m)}}, nil, []time.Duration{0, 5 * m}},
		{"failure", [][]step{{after(5 * m), fail}}, nil, []time.Duration{0, s, 5 * m}},
		{"failures", [][]step{{after(5 * m), fail}, {fail}, {after(6 * m), fail}}, nil, []time.Duration{0, s, 3 * s, 7 * s, 6*m + 3*s}},
		{"the retry sets another time", [][]step{{after(5 * m), fail}, {after(m)}}, nil, []time.Duration{0, s, m + s}},
		{"the retry removes the time", [][]step{{after(5 * m), fail}, {never}}, nil, []time.Duration{0, s}},
		{"the retry removes the object", [][]step{{after(5 * m), fail}, {remove}}, nil, []time.Duration{0, s}},
		{"the failure drops a removal", [][]step{{after(5 * m), remove, fail}}, nil, []time.Duration{0, s, 5 * m}},
		{"no next time", [][]step{{never, fail}}, nil, []time.Duration{0, s}},
		{"a next time before the retry", [][]step{{after(s / 4), fail}, {fail}}, nil, []time.Duration{0, s / 4, s/4 + 2*s}},
		{"always now", [][]step{{after(0), fail}, {after(0), fail}, {after(0), fail}}, nil, []time.Duration{0, s, 3 * s, 7 * s}},
		{"another method sets a later time", [][]step{{after(5 * m), fail}}, []step{after(m)}, []time.Duration{0, s, m + s/2}},
		{"another method sets an earlier time", [][]step{{after(5 * m), fail}}, []step{after(0)}, []time.Duration{0, s / 2}},
		{"another method removes the time", [][]step{{after(5 * m), fail}}, []step{never}, []time.Duration{0}},
		{"crash", [][]step{{after(5 * m), crash}}, nil, []time.Duration{0, s / 2, 5 * m}},
		{"crash of the retry", [][]step{{after(5 * m), fail}, {crash}}, nil, []time.Duration{0, s, s + s/2, 5 * m}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := open(t, t.TempDir()+"/objects.db")
				defer db.Close()
				w := &workers{began: time.Now(), runs: c.runs, between: c.between}
				at, disk, end := w.serve(t, db)
				if _, err := at("daily").Say(t.Context(), ""); err != nil {
					t.Fatal(err)
				}
				time.Sleep(s / 2)
				if c.between != nil {
					if _, err := at("daily").Say(t.Context(), "between"); err != nil {
						t.Error(err)
					}
				}
				for range 20 * 60 {
					if disk.isLost.Load() {
						end()
						_, disk, end = w.serve(t, db)
					}
					time.Sleep(s)
				}
				end()
				synctest.Wait()
				// Under a seeded schedule, computing takes time. The possible answers are at least s/4 apart.
				if !slices.EqualFunc(w.woken, c.want, func(got, want time.Duration) bool { return (got - want).Abs() < s/10 }) {
					t.Errorf("woken after %v, want %v", w.woken, c.want)
				}
			})
		})
	}
}

// TestWakeRetryHasJitter shows that retries come at a random time in the second half of their pause.
func TestWakeRetryHasJitter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := open(t, t.TempDir()+"/objects.db")
		defer db.Close()
		w := &workers{began: time.Now(), runs: slices.Repeat([][]step{{fail}}, 6)}
		at, _, end := w.serve(t, db)
		if _, err := at("daily").Say(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		end()
		synctest.Wait()
		const full = 63 * time.Second
		if len(w.woken) != 7 || w.woken[6] < full/2 || w.woken[6] >= full {
			t.Errorf("woken after %v, want the last of 7 times between %v and %v", w.woken, full/2, full)
		}
	})
}

// TestWakeAfterSetting sets the clock of a machine, or lets the machine sleep, while an object waits. Timers don't notice. The object wakes a few
// seconds after its time of day.
func TestWakeAfterSetting(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	const s, m, h = time.Second, time.Minute, time.Hour
	for name, c := range map[string]struct {
		runs  [][]step
		set   time.Duration
		after []time.Duration // in which each run has to begin
	}{
		"ahead": {[][]step{{after(10 * m)}}, h, []time.Duration{0, 5 * s}},
		"back":  {[][]step{{after(10 * m)}}, -2 * m, []time.Duration{0, 12*m + 5*s}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := open(t, t.TempDir()+"/objects.db")
				defer db.Close()
				w := &workers{began: time.Now(), runs: c.runs, clock: clock.New()}
				at, _, end := w.serve(t, db)
				defer end()
				if _, err := at("daily").Say(t.Context(), ""); err != nil {
					t.Fatal(err)
				}
				time.Sleep(s / 2)
				w.clock.Set(w.clock.Now().Add(c.set))
				time.Sleep(h)
				synctest.Wait() // Sleep alone doesn't order OnReminder's write to woken before the reads below.
				if len(w.woken) != len(c.after) {
					t.Fatalf("woken after %v, want %d times", w.woken, len(c.after))
				}
				for i, at := range w.woken {
					if at > c.after[i]+s {
						t.Errorf("woken after %v, want at most %v", w.woken, c.after)
					}
				}
			})
		})
	}
}
