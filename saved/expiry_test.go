package saved_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/internal/home"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

const month = 30 * 24 * time.Hour

// A kiosk is one object with keyed calls and events, on a host that can restart. It has no gossip, so hours are cheap.
type kiosk struct {
	*stage
	options ServeOptions
	clock   *clock.Clock // nil means the machine's
	path    string
	stop    func()
}

func atKiosk(t *testing.T, o ServeOptions, isSettable bool, f func(*kiosk)) {
	synctest.Test(t, func(t *testing.T) {
		x := &kiosk{stage: &stage{T: t}, options: o, path: t.TempDir() + "/objects.db"}
		if isSettable {
			x.clock = clock.New()
		}
		x.start()
		defer func() { x.stop() }()
		f(x)
	})
}

func (x *kiosk) start() {
	file, err := OpenFile(x.path)
	if err != nil {
		x.Fatal(err)
	}
	x.memory, x.db = transport.NewMemory(), &lossyDatabase{Database: file}
	x.options.Shared, x.options.Logger = &home.SoleOwner{Database: x.db}, quiet
	var leave func() error
	host := x.newVat("host", 0, func(v *vat.Vat) (ref.Object, error) {
		kernel.Of(v).Clock.Store(x.clock)
		service, err := StartAt(x.Context(), v, nil, nil, x.options, KindOf("room", chat.RoomMethods,
			func(_ context.Context, r chat.Recipe) (chat.RoomServer, error) { return &scriptedRoom{r, x.stage}, nil }))
		leave = service.Leave
		return storeapi.NewHost(service), err
	})
	client := x.newVat("client", 0, nil)
	x.guide = NewGuide(client, func(ctx context.Context, _ string) (storeapi.Host, error) {
		return vat.Bootstrap[storeapi.Host](ctx, client, host.ID()), nil
	})
	x.stop = func() {
		kernel.Of(client).Abort()
		_ = leave()
		kernel.Of(host).Abort()
	}
}

// restart stops the host for a while.
func (x *kiosk) restart(downtime time.Duration) {
	x.stop()
	time.Sleep(downtime)
	x.start()
}

func (x *kiosk) setClock(ahead time.Duration) { x.clock.Set(time.Now().Add(ahead)) }

// wantKept checks how many events and idempotency keys are on disk.
func (x *kiosk) wantKept(when string, want int) {
	x.Helper()
	for name, prefix := range map[string]string{"events": "froom/", "keys": "i"} {
		got := 0
		for e := range x.db.Range(x.Context(), storeapi.KeyID("room", "a")[:1]+prefix, "") {
			if len(e.Value) > 0 {
				got++
			}
		}
		if got != want {
			x.Errorf("%s, the store has %d %s, want %d", when, got, name, want)
		}
	}
}

var hourly = ServeOptions{EventAge: time.Hour, IdempotencyAge: time.Hour}

// TestExpiryIsPunctual lets events and keys expire on a node that keeps running, also within minutes of its start.
func TestExpiryIsPunctual(t *testing.T) {
	for _, age := range []time.Duration{2 * time.Minute, 15 * time.Minute} {
		atKiosk(t, ServeOptions{EventAge: age, IdempotencyAge: age}, false, func(x *kiosk) {
			x.wantSay("key", "hello", 1)
			time.Sleep(age - time.Second)
			x.wantKept("before the expiry", 1)
			time.Sleep(time.Minute + 2*time.Second)
			x.wantKept("a minute after it", 0)
		})
	}
}

func TestExpiryAfterDowntime(t *testing.T) {
	atKiosk(t, hourly, false, func(x *kiosk) {
		x.wantSay("key", "hello", 1)
		x.restart(month)
		time.Sleep(11 * time.Minute)
		x.wantKept("eleven minutes after the start", 0)
	})
}

// TestExpiryWithFrequentRestarts runs a host for only 90 seconds at a time: back to back, and once a day. A shard that moves
// is in the same position, because its next owner has only the store, too.
func TestExpiryWithFrequentRestarts(t *testing.T) {
	longtests.Extra(t)
	for downtime, runs := range map[time.Duration]int{0: 9, 24 * time.Hour: 2} {
		atKiosk(t, hourly, false, func(x *kiosk) {
			x.wantSay("key", "hello", 1)
			x.restart(time.Hour)
			for range runs {
				time.Sleep(90 * time.Second)
				x.restart(downtime)
			}
			x.wantKept(fmt.Sprintf("after %d runs", runs), 0)
			for e := range x.db.Range(x.Context(), storeapi.KeyID("room", "a")[:1]+"z", "") {
				x.Errorf("%q is still on disk", e.Key)
			}
		})
	}
}

// TestExpiredKeysMakeRoom fills a shard with keys. After a downtime or a suspension, new ones are accepted within a minute.
func TestExpiredKeysMakeRoom(t *testing.T) {
	for _, isSuspended := range []bool{false, true} {
		atKiosk(t, ServeOptions{IdempotencyCount: 1}, isSuspended, func(x *kiosk) {
			x.wantSay("one", "hello", 1)
			if isSuspended {
				x.setClock(month)
			} else {
				x.restart(month)
			}
			time.Sleep(61 * time.Second)
			x.wantSay("two", "hello", 2)
			if _, err := x.say("three", "hello"); !exc.IsType(err, exc.Overloaded) {
				x.Errorf("a key beyond the limit = %v, want overloaded", err)
			}
		})
	}
}

// TestExpiryWithFrequentSuspensions lets a laptop sleep for an hour every three minutes.
func TestExpiryWithFrequentSuspensions(t *testing.T) {
	atKiosk(t, hourly, true, func(x *kiosk) {
		x.wantSay("key", "hello", 1)
		for hours := range time.Duration(4) {
			x.setClock((hours + 1) * time.Hour)
			time.Sleep(3 * time.Minute)
		}
		x.wantKept("after four suspensions", 0)
	})
}

// TestAdvanceExpiresKeys skips two days, while the node runs and while it is stopped. The key then expires without delay.
func TestAdvanceExpiresKeys(t *testing.T) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		s := &stage{T: t}
		serve := func() *Service {
			service, err := Serve(t.Context(), sim.Node("host"), ServeOptions{Idle: time.Second}, KindOf("room", chat.RoomMethods,
				func(_ context.Context, r chat.Recipe) (chat.RoomServer, error) { return &scriptedRoom{r, s}, nil }))
			if err != nil {
				t.Fatal(err)
			}
			return service
		}
		room := At[chat.Room](sim.Start("host"), "room", "a")
		wantSay := func(want uint32) {
			t.Helper()
			time.Sleep(2 * time.Second)
			if got, err := room.Say(vat.WithIdempotencyKey(t.Context(), "key"), ""); got != want || err != nil {
				t.Errorf("Say() = %d, %v, want %d", got, err, want)
			}
		}
		service := serve()
		wantSay(1)
		sim.Advance(23 * time.Hour)
		wantSay(1)
		sim.Advance(2 * time.Hour)
		wantSay(2)
		service.Close()
		sim.Advance(48 * time.Hour)
		serve()
		wantSay(3)
	})
}

// TestWrongClockDeletesNothing sets the clock wrong for some minutes. What was written before and meanwhile keeps its full time.
func TestWrongClockDeletesNothing(t *testing.T) {
	longtests.Extra(t)
	for name, trouble := range map[string]func(*kiosk){
		"ahead":  func(x *kiosk) { x.setClock(month); time.Sleep(9 * time.Minute) },
		"behind": func(x *kiosk) { x.setClock(-month); time.Sleep(9 * time.Minute) },
		"ahead at each start": func(x *kiosk) {
			for i := range time.Duration(2) {
				x.setClock(month + i*time.Hour)
				x.restart(0)
				time.Sleep(2 * time.Minute)
				x.restart(0)
				time.Sleep(2 * time.Minute)
				x.setClock(0)
				x.restart(0)
				time.Sleep(90 * time.Second)
			}
		},
	} {
		atKiosk(t, hourly, true, func(x *kiosk) {
			x.wantSay("one", "hello", 1)
			time.Sleep(time.Second)
			trouble(x)
			x.wantSay("two", "hello", 2)
			x.setClock(0)
			time.Sleep(40 * time.Minute)
			x.wantKept(name, 2)
			time.Sleep(13 * time.Minute)
			x.wantKept(name+", an hour after the first call", 1)
		})
	}
}

// TestStartDeletesNothing starts a host whose clock is a month ahead of the store. It can't tell that from a downtime.
func TestStartDeletesNothing(t *testing.T) {
	atKiosk(t, hourly, false, func(x *kiosk) {
		x.wantSay("key", "hello", 1)
		x.restart(month)
		time.Sleep(9 * time.Minute)
		x.wantKept("nine minutes after the start", 1)
	})
}
