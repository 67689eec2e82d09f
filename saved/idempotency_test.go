package saved_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	. "github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/internal/home"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// A scriptedRoom counts its lines, without any deduplication. A line can name a script that runs after the write.
type scriptedRoom struct {
	chat.Recipe
	*stage
}

func (x *scriptedRoom) Say(ctx context.Context, text string) (uint32, error) {
	x.runs.Add(1)
	x.Said++
	said := x.Said
	if err := Write(ctx, Recipe(x.Recipe), Entries(Entry{Key: "last", Value: []byte(text)}), EmitBytes([]byte(text))); err != nil {
		return 0, err
	}
	if script := x.scripts[text]; script != nil {
		return said, script(ctx)
	}
	return said, nil
}

func (x *scriptedRoom) Read(ctx context.Context) (string, []string, error) {
	if x.onRead != nil {
		return "", nil, x.onRead(ctx)
	}
	return fmt.Sprint(x.Said), []string{x.Title, "b"}, nil
}

// A stage is a vat that serves scripted rooms from a file, and a client, in the fake time of synctest.
type stage struct {
	*testing.T
	memory  *transport.Memory
	db      *lossyDatabase
	guide   Guide
	scripts map[string]func(context.Context) error
	onRead  func(context.Context) error // may be nil
	runs    atomic.Int32

	opened, open, mostOpen atomic.Int32 // servers
}

// A lossyDatabase makes writes, and can lose their answers.
type lossyDatabase struct {
	Database
	lost atomic.Int32 // answers still to lose
}

func (d *lossyDatabase) Set(ctx context.Context, entries ...Entry) error {
	if err := d.Database.Set(ctx, entries...); err != nil || d.lost.Load() == 0 {
		return err
	}
	d.lost.Add(-1)
	return errors.New("the connection is broken")
}

// onStage runs f. features are those of the host; 0 means all.
func onStage(t *testing.T, o ServeOptions, features transport.Features, f func(*stage)) {
	synctest.Test(t, func(t *testing.T) {
		s := &stage{T: t, memory: transport.NewMemory(), scripts: map[string]func(context.Context) error{}}
		file, err := OpenFile(t.TempDir() + "/objects.db")
		if err != nil {
			t.Fatal(err)
		}
		s.db = &lossyDatabase{Database: file}
		o.Shared, o.Logger = &home.SoleOwner{Database: s.db}, quiet
		leave := func() error { return nil }
		host := s.newVat("host", features, func(v *vat.Vat) (ref.Object, error) {
			service, err := StartAt(t.Context(), v, nil, nil, o, KindOf("room", chat.RoomMethods,
				func(_ context.Context, r chat.Recipe) (chat.RoomServer, error) {
					s.opened.Add(1)
					if n := s.open.Add(1); n > s.mostOpen.Load() {
						s.mostOpen.Store(n)
					}
					return &scriptedRoom{r, s}, nil
				}))
			leave = service.Leave
			return storeapi.NewHost(service), err
		})
		defer kernel.Of(host).Abort()
		defer leave()
		client := s.newVat("client", 0, nil)
		defer kernel.Of(client).Abort()
		s.guide = NewGuide(client, func(ctx context.Context, _ string) (storeapi.Host, error) {
			return vat.Bootstrap[storeapi.Host](ctx, client, host.ID()), nil
		})
		f(s)
	})
}

func (s *stage) newVat(name string, features transport.Features, offer func(*vat.Vat) (ref.Object, error)) *vat.Vat {
	network, err := s.memory.Vat(name, transport.Config{Name: name, Features: features})
	if err != nil {
		s.Fatal(err)
	}
	v, err := vat.New(vat.Config{Network: network, Directory: s.memory, Logger: quiet, OfferBy: offer})
	if err != nil {
		s.Fatal(err)
	}
	return v
}

func (s *stage) room(key string) chat.Room { return chat.Room{Ref: s.guide.At("room", key)} }

// say calls the room "a", with an idempotency key unless that is "-".
func (s *stage) say(key, text string) (uint32, error) {
	if key == "-" {
		return s.room("a").Say(s.Context(), text)
	}
	return s.room("a").Say(vat.WithIdempotencyKey(s.Context(), key), text)
}

func (s *stage) wantSay(key, text string, want uint32) {
	s.Helper()
	if got, err := s.say(key, text); got != want || err != nil {
		s.Errorf("Say(%q) with the key %q = %d, %v, want %d", text, key, got, err, want)
	}
}

func (s *stage) wantCode(key, text string, want error) {
	s.Helper()
	if _, err := s.say(key, text); !errors.Is(err, want) {
		s.Errorf("Say(%q) with the key %q = %v, want %q", text, key, err, want)
	}
}

func (s *stage) wantError(err error, want string) {
	s.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		s.Errorf("got the error %v, want one with %q", err, want)
	}
}

func TestIdempotencyKey(t *testing.T) {
	onStage(t, ServeOptions{}, 0, func(s *stage) {
		const full vat.ErrorCode = "the room is full"
		s.scripts["fail"] = func(context.Context) error { return fmt.Errorf("sorry: %w", full) }
		s.scripts["get"] = func(ctx context.Context) error {
			if last, err := Get(ctx, "last"); string(last) != "get" {
				return fmt.Errorf("Get() = %q, %v, want the held value", last, err)
			}
			return nil
		}
		for range 2 { // in memory, and after the room was shut down
			s.wantSay("one", "hello", 1)
			s.wantSay("two", "hello", 2)
			s.wantSay("one", "hello", 1)
			s.wantCode("one", "hallo", vat.KeyReused)
			s.wantCode("three", "fail", full)
			s.wantSay("four", "get", 4)
			time.Sleep(5 * time.Minute)
		}
		if runs := s.runs.Load(); runs != 4 {
			s.Errorf("%d methods have run, want 4", runs)
		}
		ctx := vat.WithIdempotencyKey(s.Context(), "one") // Another method and another object have keys of their own.
		for range 2 {
			if said, lines, err := s.room("a").Read(ctx); said != "4" || len(lines) != 2 || lines[1] != "b" || err != nil {
				s.Errorf("Read() = %q, %q, %v", said, lines, err)
			}
			_, _ = s.say("-", "more")
		}
		if n, err := s.room("b").Say(ctx, "other"); n != 1 || err != nil {
			s.Errorf("Say() on another room = %d, %v", n, err)
		}
		for _, key := range []string{"", strings.Repeat("k", MaxIdempotencyKeyBytes+1)} {
			_, err := s.say(key, "hello")
			s.wantError(err, "want 1 to 256")
		}
	})
}

// TestRetryWithKey loses the answer of the database, and then that of the host. Each call takes effect once.
func TestRetryWithKey(t *testing.T) {
	onStage(t, ServeOptions{}, 0, func(s *stage) {
		s.db.lost.Store(1)
		s.scripts["cut"] = func(context.Context) error {
			s.memory.Link("plain:client", "plain:host").Cut()
			return nil
		}
		for i, text := range []string{"hello", "cut"} {
			attempts, got := 0, uint32(0)
			err := vat.RetryWithKey(s.Context(), func(ctx context.Context) (err error) {
				attempts++
				got, err = s.room("a").Say(ctx, text)
				return err
			})
			if got != uint32(i+1) || attempts < 2 || err != nil {
				s.Errorf("Say(%q) = %d, %v after %d attempts, want %d after several", text, got, err, attempts, i+1)
			}
		}
		s.wantSay("-", "hello", 3)
	})
}

// TestIdempotencyDiscards runs methods whose outcome must not be stored. Their writes leave no trace on disk or in memory,
// and the key stays free.
func TestIdempotencyDiscards(t *testing.T) {
	onStage(t, ServeOptions{}, 0, func(s *stage) {
		for want, script := range map[string]func(context.Context) error{
			"can't make calls":  func(ctx context.Context) error { _, _ = s.room("b").Say(ctx, "leak"); return nil },
			"wait for the disk": Sync,
			"has not returned":  func(ctx context.Context) error { <-ctx.Done(); return nil },
			"oops":              func(context.Context) error { panic("oops") },
			"the bank is busy":  func(context.Context) error { return exc.New(exc.Overloaded, "", "the bank is busy") },
			"the bank is gone":  func(context.Context) error { return capnp.Disconnected("the bank is gone") },
			"can't write after": func(ctx context.Context) error {
				return errors.Join(Remove(ctx), Write(ctx, Reminder("wake", Now(ctx))))
			},
			"one write together": func(ctx context.Context) error { return Write(ctx, Entries(DistinctEntries(MaxEntries)...)) },
			"at most 1000":       func(ctx context.Context) error { return StartWrite(ctx, Entries(DistinctEntries(MaxEntries)...)) },
			"write after Remove": func(ctx context.Context) error {
				return errors.Join(Remove(ctx), StartWrite(ctx, Reminder("wake", Now(ctx))))
			},
		} {
			s.scripts[want] = script
			_, err := s.say("key", want)
			s.wantError(err, want)
		}
		s.wantSay("key", "hello", 1)
		if said, _, err := s.room("b").Read(s.Context()); said != "0" || err != nil {
			s.Errorf("a call got out before the commit: %q, %v", said, err)
		}
		for e, err := range s.guide.Follow(s.Context(), "room", "a", "") {
			if string(e.Data) != "hello" || err != nil {
				s.Errorf("the first event is %q, %v", e.Data, err)
			}
			break
		}
	})
}

// TestIdempotencyConcurrent runs other calls beside a method that holds its writes. A duplicate is told to come back, and
// another writer can't store the held change, which is then discarded.
func TestIdempotencyConcurrent(t *testing.T) {
	onStage(t, ServeOptions{}, 0, func(s *stage) {
		goOn := make(chan error)
		s.scripts["slow"] = func(ctx context.Context) error {
			vat.Go(ctx)
			return <-goOn
		}
		for _, outcome := range []error{capnp.Disconnected("lost"), nil} {
			errs, duplicate := make(chan error, 2), make(chan error, 1)
			start := func(key, text string, result chan<- error) {
				go func() { _, err := s.say(key, text); result <- err }()
				synctest.Wait()
			}
			start("key", "slow", errs)
			start("key", "slow", duplicate)
			start("-", "other", errs)
			if len(errs) > 0 {
				s.Fatalf("a call returned %v while a write was held", <-errs)
			}
			goOn <- outcome
			if err := <-duplicate; !exc.IsType(err, exc.Disconnected) {
				s.Errorf("the duplicate = %v, want disconnected", err)
			}
			for range 2 {
				if err := <-errs; (err == nil) != (outcome == nil) {
					s.Errorf("a call = %v after the outcome %v", err, outcome)
				}
			}
		}
		s.wantSay("key", "slow", 1)
		s.wantSay("-", "hello", 3)
	})
}

// TestIdempotentRemove repeats a call that has removed its object. The next object of the key stays.
func TestIdempotentRemove(t *testing.T) {
	onStage(t, ServeOptions{}, 0, func(s *stage) {
		s.scripts["close"] = Remove
		s.wantSay("-", "hello", 1)
		s.wantSay("key", "close", 2)
		s.wantSay("-", "hello", 1)
		s.wantSay("key", "close", 2)
		s.wantSay("-", "hello", 2)
	})
}

// TestIdempotencyNewFields repeats a call from a program whose schema has gained parameters.
func TestIdempotencyNewFields(t *testing.T) {
	onStage(t, ServeOptions{}, 0, func(s *stage) {
		ctx, method := vat.WithIdempotencyKey(s.Context(), "key"), chat.RoomMethods(nil, nil)[0].Method
		say := func(number uint32, text string) error {
			c := ref.Begin(ctx, s.room("a").Ref, &method, capnp.ObjectSize{DataSize: 8, PointerCount: 2}, 0)
			defer c.End()
			c.Params().SetText(0, "hello")
			c.Params().SetUint32(4, number)
			c.Params().SetText(1, text)
			return c.Wait().Err()
		}
		s.wantSay("key", "hello", 1)
		if err := say(0, ""); err != nil {
			s.Errorf("with defaults in the new fields, the retry = %v", err)
		}
		for _, err := range []error{say(1, ""), say(0, "new")} {
			if !errors.Is(err, vat.KeyReused) {
				s.Errorf("with a value in a new field, the retry = %v, want %v", err, vat.KeyReused)
			}
		}
		s.wantSay("-", "hello", 2)
	})
}

// TestIdempotencyBounds fills a slot with keys. New ones are refused, and old ones work until they expire.
func TestIdempotencyBounds(t *testing.T) {
	longtests.Slow(t)
	onStage(t, ServeOptions{IdempotencyAge: time.Hour, IdempotencyCount: 2}, 0, func(s *stage) {
		s.wantSay("one", "hello", 1)
		s.wantSay("two", "hello", 2)
		for range 2 {
			if _, err := s.say("three", "hello"); !exc.IsType(err, exc.Overloaded) {
				s.Errorf("a third key = %v, want overloaded", err)
			}
			s.wantSay("one", "hello", 1)
			time.Sleep(59 * time.Minute)
		}
		s.wantSay("three", "hello", 3)
		s.wantSay("one", "other", 4)
		time.Sleep(62 * time.Minute)
		slot := string([]byte{storeapi.KeyID("room", "a")[0]})
		for _, prefix := range []string{"i", "x"} {
			for e := range s.db.Range(s.Context(), slot+prefix, "") {
				s.Errorf("%q is still on disk", e.Key)
			}
		}
	})
}

// TestIdempotencyUnsupported calls a host without the feature, and an object that is no object by key.
func TestIdempotencyUnsupported(t *testing.T) {
	onStage(t, ServeOptions{}, transport.AllFeatures&^(1<<vatnet.Feature_idempotencyKeys), func(s *stage) {
		s.wantCode("key", "hello", vat.KeyUnsupported)
		s.wantSay("-", "hello", 1)
		plain := chat.NewRoom(&scriptedRoom{stage: s})
		defer plain.Release()
		if _, _, err := plain.Read(vat.WithIdempotencyKey(s.Context(), "key")); !errors.Is(err, vat.KeyUnsupported) {
			s.Errorf("a call on a plain object = %v", err)
		}
	})
}
