package saved_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/web"
)

// A venue is a cluster in which "host" serves booths, and "door" has the store of links, and so passes guests' calls on.
type venue struct {
	*testing.T
	sim   *nodetest.Simulation
	door  *vatwork.Node
	links walletapi.Issuer
	say   func(ctx context.Context, b *booth, text string) (uint32, error)

	mu   sync.Mutex
	runs map[string]int // by the booth's key
}

type booth struct {
	chat.Recipe
	v    *venue
	news vat.Topic[string]
}

func (b *booth) Say(ctx context.Context, text string) (uint32, error) {
	b.v.mu.Lock()
	b.v.runs[Key(ctx)]++
	b.v.mu.Unlock()
	return b.v.say(ctx, b, text)
}

func (b *booth) Read(context.Context) (string, []string, error) {
	return fmt.Sprint(b.Said), b.Lines, nil
}

func (b *booth) OnReminder(context.Context, string) error { return nil }

// count stores one more attempt.
func (b *booth) count(ctx context.Context) error {
	b.Said++
	return StartWrite(ctx, Recipe(b.Recipe))
}

func boothAt(node *vatwork.Node, key string) chat.Room { return At[chat.Room](node, "booth", key) }

func atVenue(t *testing.T, o ServeOptions, f func(*venue), set ...func(*vatwork.Config)) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		v := &venue{T: t, sim: sim, runs: map[string]int{}}
		sim.Deploy("host", func(ctx context.Context, node *vatwork.Node) error {
			kind := KindOf("booth", walletapi.Scripted(chat.RoomMethods), func(_ context.Context, r chat.Recipe) (chat.RoomServer, error) { return &booth{Recipe: r, v: v}, nil })
			IndexOf(kind, "title", 1, func(r chat.Recipe) []IndexKey { return []IndexKey{{r.Title}} })
			o.Shared = sim.Database(node)
			_, err := Serve(ctx, node, o, kind)
			return err
		}, set...)
		v.door = sim.Start("door")
		store, err := Open(t.Context(), v.door, Options{})
		if err != nil {
			t.Fatal(err)
		}
		defer store.Close()
		v.links = store
		f(v)
	})
}

// atBothVenues is like atVenue, once with the links of the store, and once with grants.
func atBothVenues(t *testing.T, o ServeOptions, f func(*venue)) {
	t.Run("store", func(t *testing.T) { atVenue(t, o, f) })
	t.Run("grant", func(t *testing.T) {
		atVenue(t, o, func(v *venue) {
			v.links = &walletapi.Granter{T: v.T, At: v.door}
			f(v)
		})
	})
}

func (v *venue) guest(key string) chat.Room {
	uri, err := v.links.SaveKey(v.Context(), "booth", key)
	if err != nil {
		v.Fatal(err)
	}
	room, client, err := Dial[chat.Room](v.Context(), uri)
	if err != nil {
		v.Fatal(err)
	}
	v.Cleanup(func() { client.Close() })
	return room
}

func (v *venue) keyed(key any) context.Context {
	return vat.WithIdempotencyKey(v.Context(), fmt.Sprint(key))
}

func (v *venue) ran(key string) int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.runs[key]
}

// stored returns the count that a booth has on disk.
func (v *venue) stored(key string) (said string) {
	if err := vat.Retry(v.Context(), func() (err error) { said, _, err = boothAt(v.door, key).Read(v.Context()); return err }); err != nil {
		v.Error(err)
	}
	return said
}

// TestOutsidersKeyKeepsWrites lets a method write, and then do each thing for which a member's key drops the write. A
// guest's call has the same result and effect with a key as without. Its retry doesn't run the method, and needn't be repeated.
func TestOutsidersKeyKeepsWrites(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	later := func(ctx context.Context) time.Time { return Now(ctx).Add(time.Hour) }
	scripts := map[string]struct {
		hasOutcome bool
		run        func(context.Context, *booth) error
	}{
		"call": {true, func(ctx context.Context, _ *booth) error {
			_, _, err := boothAt(Node(ctx), "audit").Read(ctx)
			return err
		}},
		"write":              {true, func(ctx context.Context, b *booth) error { return errors.Join(Write(ctx), b.count(ctx)) }},
		"sync":               {true, func(ctx context.Context, b *booth) error { return errors.Join(Sync(ctx), b.count(ctx)) }},
		"slow":               {true, func(context.Context, *booth) error { time.Sleep(12 * time.Second); return nil }},
		"remove":             {true, func(ctx context.Context, _ *booth) error { return errors.Join(Remove(ctx), Sync(ctx)) }},
		"write after Remove": {true, func(ctx context.Context, b *booth) error { return errors.Join(Remove(ctx), b.count(ctx)) }},
		"many entries": {true, func(ctx context.Context, _ *booth) (err error) {
			for i := range MaxEntries + 1 {
				err = errors.Join(err, StartWrite(ctx, Entries(Entry{Key: fmt.Sprint(i), Value: []byte("x")})))
			}
			return err
		}},
		"large state": {true, func(ctx context.Context, _ *booth) error {
			return Write(ctx, Recipe(chat.Recipe{Lines: []string{strings.Repeat("x", 2<<20)}}))
		}},
		"large index key": {true, func(ctx context.Context, _ *booth) error {
			return Write(ctx, Recipe(chat.Recipe{Title: strings.Repeat("x", 10_000)}))
		}},
		"many reminders": {true, func(ctx context.Context, _ *booth) (err error) {
			for i := 0; err == nil && i < 200; i++ {
				err = Write(ctx, Reminder(fmt.Sprint(i), later(ctx)))
			}
			return err
		}},
		"refused StartWrite": {false, func(ctx context.Context, _ *booth) error { return StartWrite(ctx, Reminder("", later(ctx))) }},
		"large outcome":      {false, func(context.Context, *booth) error { return vat.WithDetail(errors.New("no"), 1, make([]byte, 1<<20)) }},
		"panic":              {false, func(context.Context, *booth) error { panic("oops") }},
		"deadline":           {false, func(ctx context.Context, _ *booth) error { <-ctx.Done(); return ctx.Err() }},
		"disconnected":       {false, func(context.Context, *booth) error { return capnp.Disconnected("the bank is gone") }},
		"tail":               {false, nil},
	}
	atBothVenues(t, ServeOptions{}, func(v *venue) {
		v.say = func(ctx context.Context, b *booth, text string) (uint32, error) {
			if err := b.count(ctx); err != nil {
				return 0, err
			}
			if text == "tail" {
				plain := chat.NewRoom(&booth{v: &venue{runs: map[string]int{}, say: func(context.Context, *booth, string) (uint32, error) { return 7, nil }}})
				defer plain.Release()
				return plain.Say(vat.Tail(ctx), "")
			}
			return 1, scripts[text].run(ctx, b)
		}
		say := func(ctx context.Context, to chat.Room, text string) (string, error) {
			ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
			defer cancel()
			n, err := to.Say(ctx, text)
			return fmt.Sprint(n, " ", err == nil, " ", vat.CodeOf(err), " ", exc.TypeOf(err)), err
		}
		for name, script := range scripts {
			want, _ := say(v.Context(), v.guest("plain "+name), name)
			guest := v.guest(name)
			if got, err := say(v.keyed(1), guest, name); got != want {
				v.Errorf("%s: the call = %s (%v), and without a key %s", name, got, err, want)
			}
			time.Sleep(time.Second)
			got, err := say(v.keyed(1), guest, name)
			if script.hasOutcome && got != want || script.hasOutcome == hasNoOutcome(err) || v.ran(name) != 1 {
				v.Errorf("%s: the retry = %s (%v), after %d runs", name, got, err, v.ran(name))
			}
		}
		v.sim.Restart("host")
		for name := range scripts {
			if got, want := v.stored(name), v.stored("plain "+name); got != want || got == "0" && name != "remove" {
				v.Errorf("%s: the stored count is %s, and without a key %s", name, got, want)
			}
		}
	})
}

// TestWhoIsAnOutsider sends a call that writes and then fails by each way in. Only a member's key drops the write.
func TestWhoIsAnOutsider(t *testing.T) {
	atBothVenues(t, ServeOptions{}, func(v *venue) {
		v.say = func(ctx context.Context, b *booth, text string) (uint32, error) {
			if text != "" {
				return boothAt(Node(ctx), text).Say(vat.Tail(ctx), "")
			}
			return 0, errors.Join(b.count(ctx), exc.New(exc.Overloaded, "", "busy"))
		}
		ctx, host := v.keyed(1), v.sim.Node("host")
		_, _ = boothAt(v.door, "member").Say(ctx, "")
		_, _ = boothAt(host, "host").Say(ctx, "")
		_, _ = boothAt(v.door, "front").Say(ctx, "member's tail")
		_, _ = v.guest("guest").Say(ctx, "")
		_, _ = v.guest("front").Say(ctx, "guest's tail")
		for _, node := range []*vatwork.Node{host, v.door} {
			name := "client of " + node.Name()
			if err := vatwork.Publish(v.Context(), node, node.Name(), boothAt(node, name)); err != nil {
				v.Fatal(err)
			}
			_, _ = vatwork.Find[chat.Room](v.sim.Dial("client-"+node.Name()), node.Name()).Say(ctx, "")
			pages := web.NewHandler(node, web.Options{})
			if err := web.Publish(pages, "booth", boothAt(node, "page of "+node.Name()), chat.RegisterSchema); err != nil {
				v.Fatal(err)
			}
			body := strings.NewReader(`["push",["pipeline",0,["say"],[""]]]` + "\n" + `["pull",1]`)
			pages.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, "POST", "http://localhost/booth", body))
		}
		for key, want := range map[string]string{
			"member": "0", "host": "0", "member's tail": "0", "guest": "1", "guest's tail": "1",
			"client of host": "1", "client of door": "1", "page of host": "1", "page of door": "1",
		} {
			if got := v.stored(key); got != want || v.ran(key) != 1 {
				v.Errorf("%s: the stored count is %s after %d runs, want %s", key, got, v.ran(key), want)
			}
		}
	})
}

// TestOutsidersKeyDelaysNobody lets a guest's method write, call Go and wait. Other callers don't wait with it.
func TestOutsidersKeyDelaysNobody(t *testing.T) {
	longtests.Extra(t)
	atBothVenues(t, ServeOptions{}, func(v *venue) {
		v.say = func(ctx context.Context, b *booth, text string) (uint32, error) {
			err := b.count(ctx)
			said := b.Said
			if vat.Go(ctx); text == "wait" {
				time.Sleep(8 * time.Second)
			}
			return said, err
		}
		guest := v.guest("a")
		wait := vat.Start(v.keyed(1), func(ctx context.Context) error { _, err := guest.Say(ctx, "wait"); return err })
		time.Sleep(2 * time.Second)
		began := time.Now()
		if n, err := boothAt(v.door, "a").Say(v.Context(), ""); n != 2 || err != nil || time.Since(began) > time.Second {
			v.Errorf("a member's call = %d, %v after %v", n, err, time.Since(began))
		}
		first := wait()
		if n, err := guest.Say(v.keyed(1), "wait"); n != 1 || err != nil || first != nil {
			v.Errorf("the guest's call = %v, and its retry = %d, %v", first, n, err)
		}
	})
}

// TestOutsidersKeyTravelsQualified gives two guests the same key at their own objects, which pass the call on to a shop.
// Each has its own outcome there, which neither a member nor a guest of the shop can get.
func TestOutsidersKeyTravelsQualified(t *testing.T) {
	shop := func(ctx context.Context) chat.Room { return boothAt(Node(ctx), "shop") }
	ways := map[string]func(context.Context) (uint32, error){
		"tail": func(ctx context.Context) (uint32, error) { return shop(ctx).Say(vat.Tail(ctx), "") },
		"tail with timeout": func(ctx context.Context) (uint32, error) {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			return shop(ctx).Say(vat.Tail(ctx), "")
		},
		"two tails": func(ctx context.Context) (uint32, error) {
			return boothAt(Node(ctx), "clerk").Say(vat.Tail(ctx), "tail")
		},
		"copied metadata": func(ctx context.Context) (uint32, error) {
			for key, value := range vat.Metadata(ctx) {
				ctx = vat.WithMetadata(ctx, key, value)
			}
			return shop(ctx).Say(ctx, "")
		},
	}
	intercept := func(ctx context.Context, _ vat.ClientCall, next func(context.Context) error) error {
		return next(ctx)
	}
	for _, interceptors := range [][]vat.ClientInterceptor{nil, {intercept}} {
		atVenue(t, ServeOptions{}, func(v *venue) {
			var seen string
			v.say = func(ctx context.Context, b *booth, text string) (uint32, error) {
				if Key(ctx) != "shop" {
					return ways[text](ctx)
				}
				seen = vat.Metadata(ctx)[capability.IdempotencyHeader]
				err := b.count(ctx)
				return b.Said, err
			}
			ann, bob, intruder, next := v.guest("ann"), v.guest("bob"), v.guest("shop"), uint32(0)
			wantNew := func(ctx context.Context, to chat.Room, way, text string) {
				next++
				for range 2 {
					if n, err := to.Say(ctx, text); n != next || err != nil {
						v.Errorf("%s, with %d interceptors: Say() = %d, %v, want %d", way, len(interceptors), n, err, next)
					}
				}
			}
			for way := range ways {
				wantNew(v.keyed(way), boothAt(v.door, "shop"), way, "")
				wantNew(v.keyed(way), ann, way, way)
				wantNew(v.keyed(way), bob, way, way)
				bobs := v.keyed(cmp.Or(seen, "none for "+way))
				wantNew(bobs, intruder, way, "")
				wantNew(bobs, ann, way, way)
			}
		}, func(c *vatwork.Config) { c.ClientInterceptors = interceptors })
	}
}

// TestOutsidersKeyDropsNoSubscriber lets a guest's methods publish values while their writes are held.
func TestOutsidersKeyDropsNoSubscriber(t *testing.T) {
	longtests.Extra(t)
	for name, tt := range map[string]struct {
		backlog, calls, values int
		stops                  bool
	}{
		"more than the backlog":  {backlog: 10, calls: 1, values: 50},
		"one call after another": {backlog: 16, calls: 6, values: 10},
		"the node stops":         {calls: 1, values: 40, stops: true},
	} {
		t.Run(name, func(t *testing.T) {
			atVenue(t, ServeOptions{}, func(v *venue) {
				var heard atomic.Int64
				v.say = func(ctx context.Context, b *booth, text string) (uint32, error) {
					if text == "listen" {
						b.news.Backlog = tt.backlog
						return 0, b.news.Subscribe(ctx, func(context.Context, string) error {
							time.Sleep(50 * time.Millisecond)
							heard.Add(1)
							return nil
						})
					}
					err := b.count(ctx)
					for range tt.values {
						b.news.Publish(text)
						time.Sleep(100 * time.Millisecond)
					}
					return b.Said, err
				}
				go boothAt(v.door, "a").Say(v.Context(), "listen")
				time.Sleep(5 * time.Second)
				guest, want := v.guest("a"), tt.calls*tt.values
				var calls sync.WaitGroup
				for i := range tt.calls {
					calls.Go(func() {
						if _, err := guest.Say(v.keyed(i), ""); err != nil {
							v.Error(err)
						}
					})
				}
				if tt.stops {
					time.Sleep(550 * time.Millisecond)
					if err := v.sim.Node("host").Close(); err != nil {
						v.Error(err)
					}
					want = 5 // Subscriptions end with the values that were published before the stop.
				}
				calls.Wait()
				if time.Sleep(5 * time.Second); heard.Load() < int64(want) {
					v.Errorf("the subscriber heard %d values, want %d", heard.Load(), want)
				}
			})
		})
	}
}

// The next two tests pull in opposite directions: an early commit loses the outcome, and a late one repeats an effect.

// TestOutsidersRetryGetsOutcome lets a guest retry while the database loses replies. The changes of StartWrite are committed
// together with the outcome.
func TestOutsidersRetryGetsOutcome(t *testing.T) {
	atVenue(t, ServeOptions{}, func(v *venue) {
		v.say = func(ctx context.Context, b *booth, _ string) (uint32, error) {
			err := errors.Join(b.count(ctx), StartWrite(ctx, Entries(Entry{Key: "last", Value: []byte("x")})))
			time.Sleep(time.Millisecond)
			return b.Said, err
		}
		guest, attempts := v.guest("a"), 0
		for want := uint32(1); want <= 3; want++ {
			if want > 1 {
				v.sim.BreakDatabase(nodetest.DatabaseLosesReplies)
				time.AfterFunc(time.Second, v.sim.Heal)
			}
			var got uint32
			err := vat.RetryWithKey(v.Context(), func(ctx context.Context) (err error) {
				attempts++
				got, err = guest.Say(ctx, "")
				return err
			})
			if got != want || err != nil {
				v.Errorf("Say() = %d, %v, want %d", got, err, want)
			}
			time.Sleep(5 * time.Second)
		}
		if attempts == 3 {
			v.Error("no call was repeated")
		}
	})
}

// TestOutsidersWriteWaitsForDisk crashes the node while a method pays out, after a write that waits for the disk. The
// guest's retry doesn't pay again.
func TestOutsidersWriteWaitsForDisk(t *testing.T) {
	writes := map[string]func(context.Context) error{
		"Write":     func(ctx context.Context) error { return Write(ctx, Recipe(chat.Recipe{Said: 2})) },
		"SetRecipe": func(ctx context.Context) error { return SetRecipe(ctx, chat.Recipe{Said: 2}) },
		"Remove":    Remove,
	}
	atVenue(t, ServeOptions{Idle: 10 * time.Second}, func(v *venue) {
		var payouts atomic.Int64
		v.say = func(ctx context.Context, b *booth, text string) (uint32, error) {
			if text == "issue" {
				return 0, b.count(ctx)
			}
			if err := writes[text](ctx); err != nil {
				return 0, err
			}
			payouts.Add(1)
			time.Sleep(2 * time.Second)
			return 0, nil
		}
		guests := map[string]chat.Room{}
		for name := range writes {
			guests[name] = v.guest(name)
			if _, err := guests[name].Say(v.Context(), "issue"); err != nil {
				v.Fatal(err)
			}
		}
		for name, guest := range guests {
			go guest.Say(v.keyed(1), name)
		}
		time.Sleep(time.Second)
		v.sim.Kill(v.sim.Node("host"))
		v.sim.Restart("host")
		for name, guest := range guests {
			err := vat.Retry(v.Context(), func() error { _, err := guest.Say(v.keyed(1), name); return err })
			if !hasNoOutcome(err) || v.stored(name) == "1" {
				v.Errorf("%s: the retry = %v, and the stored count is %s", name, err, v.stored(name))
			}
		}
		if payouts.Load() != 3 {
			v.Errorf("3 vouchers were paid %d times", payouts.Load())
		}
	})
}

// hasNoOutcome reports whether err is the final error for the retry of a call whose outcome wasn't stored.
func hasNoOutcome(err error) bool {
	return errors.Is(err, vat.KeyOutcomeLost) && exc.TypeOf(err) == exc.Failed && noOutcomeText.MatchString(err.Error())
}

var noOutcomeText = regexp.MustCompile(
	`say( at \w+)?: an earlier call with this idempotency key has run and has no stored outcome: check its effect before you use a new key$`)
