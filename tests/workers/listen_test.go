package workers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
)

func TestStreamNeedsNoNode(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		_, second, third := w.roles()
		x := w.hire("x", listening, w.via(second)) // The scheduler's node isn't among its Nodes.
		if ref, _ := w.pick(w.Node(third)); !isDirect(w.Node(third), ref, x) {
			t.Error("a member's calls are proxied")
		}
		plain, _ := w.pick(w.Dial("plain"))
		other, _ := w.pick(w.Dial("other", listening))
		pipelined := vatwork.Find[Picker](w.Dial("pipelined"), "picker").Pick(w.ctx)
		all := []func() (uint32, error){w.stream(plain, 400), w.stream(other, 400), w.stream(pipelined, 400)}
		time.Sleep(2 * time.Second)
		w.killAll()
		for i, wait := range all {
			if n, err := wait(); n != 400 || err != nil {
				t.Errorf("stream %d: %d numbers, %v", i, n, err)
			}
		}
	})
}

// TestUnreachable checks the price of a NAT: one short wait in each Limits.Unreached, and one line in the log.
func TestUnreachable(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, w *world) {
		host, _, third := w.roles()
		w.hire("x", behindNAT, w.via(host))
		var log logBuffer
		for _, at := range []vatwork.Finder{w.Dial("user", log.capture), w.Node(third)} {
			var waits []time.Duration
			for range 20 {
				if took := timed(func() { w.pick(at) }); took > 500*time.Millisecond {
					waits = append(waits, took)
				}
				time.Sleep(5 * time.Second)
			}
			// The client's first result is relayed by its node, which tries the worker, too.
			if len(waits) == 0 || len(waits) > 2 || waits[0] > 4500*time.Millisecond || waits[len(waits)-1] > 2500*time.Millisecond {
				t.Errorf("%T waited %v, want two seconds, once a minute", at, waits)
			}
		}
		if n := strings.Count(log.String(), "ClientConfig.Advertise"); n != 1 {
			t.Errorf("the remedy was logged %d times:\n%s", n, &log)
		}
	})
}

// TestUnreachableCallerDoesntWait makes forwarded calls from behind a NAT. No member dials such a caller to answer it.
func TestUnreachableCallerDoesntWait(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		host, second, _ := w.roles()
		w.hire("x", w.via(host))
		for i := range 6 { // The order of the IDs decides whose dial wins.
			user := w.Dial(fmt.Sprint(i), behindNAT, w.via(second))
			if took := timed(func() { w.pick(user) }); took > 190*time.Millisecond {
				t.Errorf("caller %d waited %v", i, took)
			}
		}
	})
}

// TestOtherVatsKeepLongDial hands off an object of a vat that is neither a member nor a client, and is slow to admit peers.
func TestOtherVatsKeepLongDial(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, w *world) {
		user, a := w.Dial("user"), w.Node("a")
		admit := func(context.Context, transport.VatID) error { time.Sleep(4 * time.Second); return nil }
		key, log := must(transport.NewIdentity()), w.Node("b").Logger() // The logger selects the simulated machine.
		w.known.Store(key.ID(), true)
		network := must(transport.ListenTLS("127.0.0.1:0", key, transport.Config{Admit: admit, Logger: log}))
		v := must(vat.New(vat.Config{Network: network, Logger: log, Offer: NewWorker(worker("v"))}))
		defer kernel.Of(v).Abort()
		x := vat.Bootstrap[Worker](w.ctx, a.Vat(), v.ID(), v.Addrs()...)
		must(0, errors.Join(x.Resolve(w.ctx), vatwork.Publish(w.ctx, a, "v", x)))
		got := must(vatwork.Lookup[Worker](w.ctx, user, "v"))
		if _, err := got.Work(w.ctx, 0); err != nil || vat.HostOf(user.Vat(), got) != v.ID() {
			t.Errorf("Work = %v at %s, want a direct call", err, vat.HostOf(user.Vat(), got))
		}
	})
}

// TestMemberPassesOn has a second member return the worker without calling it.
func TestMemberPassesOn(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		host, second, _ := w.roles()
		x, user, n := w.hire("x", listening, w.via(host)), w.Dial("user"), w.Node(second)
		passed := make(chan Worker, 1)
		userGate := GateFunc(func(_ context.Context, x Worker) error { passed <- x; return nil })
		d := user.Directory()
		defer d.Release()
		must(0, names.Publish(w.ctx, d, "user", userGate))
		next := must(vatwork.Lookup[Gate](w.ctx, n, "user"))
		must(0, vatwork.Publish(w.ctx, n, "middle", GateFunc(next.Register)))
		ref, _ := w.pick(w.Node(host))
		must(0, vatwork.Find[Gate](w.Node(host), "middle").Register(w.ctx, ref))
		got := <-passed
		if took := timed(func() { must(got.Work(w.ctx, 0)) }); took > time.Second {
			t.Errorf("the first call took %v", took)
		}
		time.Sleep(time.Second)
		if !isDirect(user, got, x) {
			t.Error("calls are proxied")
		}
	})
}

// Like a plain client, one that nobody can reach dials the node that runs its call.
func TestUnreachableOutlastsGateway(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, w *world) {
		host, second, _ := w.roles()
		for i := range 6 { // The order of the IDs decides whose dial wins.
			w.hire(fmt.Sprint(i), behindNAT, w.via(second))
		}
		time.Sleep(15 * time.Second)
		w.Kill(w.Node(second))
		time.Sleep(15 * time.Second)
		if got := w.round(w.Node(host), 6); got != "0 1 2 3 4 5" {
			t.Errorf("picked %s", got)
		}
	})
}

func TestAddressOfAnother(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		host, _, third := w.roles()
		other := w.Dial("other", listening)
		w.hire("x", advertising(strings.TrimPrefix(other.Vat().Addrs()[0], "tcp!")), w.via(host))
		for _, at := range []vatwork.Finder{w.Dial("user"), w.Node(third)} {
			took := timed(func() {
				for range 5 {
					if ref, name := w.pick(at); name != "x" || isDirect(at, ref, other) {
						t.Errorf("%s has answered at %s", name, vat.HostOf(at.Vat(), ref))
					}
				}
			})
			if took > 3*time.Second {
				t.Errorf("five handoffs took %v", took)
			}
		}
	})
}

func TestStranger(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		x, user := w.hire("x", listening), w.Dial("user")
		for _, at := range []*vatwork.Client{user, w.Dial("other", listening)} {
			if err := w.knock(at, x); !isRefusal(err) {
				t.Errorf("a stranger gets %v", err)
			}
		}
		ref, _ := w.pick(user)
		if err := w.knock(user, x); err == nil || isRefusal(err) || !isDirect(user, ref, x) {
			t.Errorf("a guest gets %v; direct: %v", err, isDirect(user, ref, x))
		}
	})
}

func TestHolderPassesOn(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		x, holder, friend := w.hire("x", listening), w.Dial("holder", listening), w.Dial("friend")
		ref, _ := w.pick(holder)
		d := holder.Directory()
		defer d.Release()
		must(0, names.Publish(w.ctx, d, "holder", PickerFunc(func(context.Context) (Worker, error) { return ref, nil })))
		picker := must(vatwork.Lookup[Picker](w.ctx, friend, "holder"))
		must(0, picker.Resolve(w.ctx))
		passed := picker.Pick(w.ctx)
		must(0, passed.Resolve(w.ctx))
		if name, err := passed.Work(w.ctx, 0); name != "x" || !isDirect(friend, passed, holder) || !isRefusal(w.knock(friend, x)) {
			t.Errorf("Work = %q, %v at %s, want it proxied by the holder", name, err, vat.HostOf(friend.Vat(), passed))
		}
	})
}

func TestNarrowed(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		x, user, a := w.hire("x", listening), w.Dial("user"), w.Node("a")
		ref, _ := w.pick(a)
		narrowed, grant, err := vat.Narrow(w.ctx, a.Vat(), ref, vat.Only(WorkerMethods, "count"))
		must(0, errors.Join(err, vatwork.Publish(w.ctx, a, "view", narrowed)))
		view := must(vatwork.Lookup[Worker](w.ctx, user, "view"))
		if _, err := view.Work(w.ctx, 0); !errors.Is(err, vat.Forbidden) || !isDirect(user, view, x) {
			t.Errorf("Work = %v; direct: %v", err, isDirect(user, view, x))
		}
		wait := w.stream(view, 400)
		time.Sleep(2 * time.Second)
		w.Partition("user") // The holder can't delay its revocation.
		if took := timed(func() { err = grant.Revoke(w.ctx) }); err != nil || took > time.Second {
			t.Errorf("Revoke = %v after %v", err, took)
		}
		w.Heal()
		if n, err := wait(); n > 21 || !errors.Is(err, vat.Revoked) {
			t.Errorf("%d numbers, %v", n, err)
		}
	})
}

// Removing a worker ends its registration, but not the connections of its guests.
func TestRemovedFromAllowlist(t *testing.T) {
	var allow string
	simulate(t, func(t *testing.T, w *world) {
		x, user := w.Dial("x", listening), w.Dial("user")
		w.known.Store(x.Vat().ID(), true)
		go offer(w.ctx, x, NewWorker(worker("x")))
		ref, _ := w.pick(user)
		ofMember, _ := w.pick(w.Node("c"))
		w.known.Clear()
		must(0, os.WriteFile(allow, []byte(user.Vat().ID()+"\n"), 0o600))
		for _, name := range nodes {
			must(0, w.Node(name).Reload())
		}
		time.Sleep(20 * time.Second)
		if got := w.round(user, 1); !strings.Contains(got, "no worker") {
			t.Errorf("picked %s", got)
		}
		if _, err := ofMember.Work(w.ctx, 0); err == nil {
			t.Error("a member still reaches the worker")
		}
		if _, err := ref.Work(w.ctx, 0); err != nil {
			t.Errorf("a guest gets %v", err)
		}
	}, func(c *vatwork.Config) { allow = c.Allow })
}

func TestCloseAndRestart(t *testing.T) {
	simulate(t, func(t *testing.T, w *world) {
		x, user := w.hire("x", listening), w.Dial("user")
		old, _ := w.pick(user)
		wait := w.stream(old, 40)
		time.Sleep(time.Second)
		var err error
		if took := timed(func() { err = x.Close() }); err != nil || took > 4*time.Second {
			t.Errorf("Close = %v after %v", err, took)
		}
		if n, err := wait(); n != 40 || err != nil {
			t.Errorf("%d numbers, %v", n, err)
		}
		x = w.hire("x", func(c *vatwork.ClientConfig) { c.Listen = "127.0.0.1:0" })
		if _, err := old.Work(w.ctx, 0); err == nil || !isRefusal(w.knock(user, x)) {
			t.Error("an introduction has outlasted a restart")
		}
		if ref, _ := w.pick(user); !isDirect(user, ref, x) {
			t.Error("calls are proxied after the restart")
		}
	})
}

func TestSilentNodeIsNoticed(t *testing.T) {
	longtests.Extra(t)
	simulate(t, func(t *testing.T, w *world) {
		for name, set := range map[string][]option{"plain": nil, "listening": {listening}} {
			x := w.Dial(name, set...)
			d := x.Directory()
			w.Partition(name)
			took := timed(func() { <-vat.Watch(w.ctx, x.Vat(), d) })
			if took > 16*time.Second {
				t.Errorf("the %s client gets no heartbeats", name)
			}
			d.Release()
		}
	})
}
