package api

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/ref"
)

// TestForeignPromise lets a peer call a promise that was made by capnp.NewLocalPromise, and the
// results of that call.
func TestForeignPromise(t *testing.T) {
	for _, tt := range []struct {
		name   string
		isNull bool
	}{{"object", false}, {"null", true}} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				p, resolver := capnp.NewLocalPromise[testapi.Probe]()
				w.at("bob").object.keep(p)
				kept, release := w.at("alice").reach("bob").Kept(w.Context(), nil)
				defer release()
				remote := kept.Probe()
				next, release := remote.Kept(w.Context(), nil)
				defer release()
				deep, release := next.Probe().Note(w.Context(), ofNote(1))
				defer release()
				synctest.Wait()
				outer, client := newProbe()
				inner, held := newProbe()
				outer.keep(held)
				if tt.isNull {
					client.Release()
					client = testapi.Probe{}
				}
				resolver.Fulfill(client)
				_, err := deep.Struct()
				if tt.isNull {
					w.wantError("Note()", err, exc.Failed, "null")
					return
				}
				if err != nil {
					w.Errorf("Note() = %v", err)
				}
				inner.wantNotes(w, 1)
			}, "alice", "bob")
		})
	}
}

// TestPromiseOfReference lets another vat call a promise of vatgen's code. Then the promise is fulfilled, rejected,
// or resolved to null.
func TestPromiseOfReference(t *testing.T) {
	for _, tt := range []struct {
		name    string
		resolve func(capnp.Resolver[greeting.Greeter])
		want    string // in the greeting, or in the error
	}{
		{"fulfilled", func(r capnp.Resolver[greeting.Greeter]) { r.Fulfill(greeting.NewGreeter(colleague{})) }, "Hello, Alice!"},
		{"rejected", func(r capnp.Resolver[greeting.Greeter]) { r.Reject(errors.New("no greeter")) }, "no greeter"},
		{"null", func(r capnp.Resolver[greeting.Greeter]) { r.Fulfill(greeting.Greeter{}) }, "null capability"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				var resolver capnp.Resolver[greeting.Greeter]
				w.start("bob", func(cfg *vat.Config, _ *transport.Config) {
					cfg.Bootstrap.Release()
					cfg.Bootstrap, cfg.OfferBy = capnp.Client{}, func(bob *vat.Vat) (promise ref.Object, err error) {
						promise, resolver = vat.NewPromise[greeting.Greeter](bob)
						return promise, nil
					}
				})
				remote := vat.Bootstrap[greeting.Greeter](w.Context(), w.at("alice").Vat, id("bob"))
				defer remote.Release()
				got := make(chan string)
				go func() {
					text, err := remote.Greet(w.Context(), "Alice")
					if err != nil {
						text = err.Error()
					}
					got <- text
				}()
				synctest.Wait()
				select {
				case text := <-got:
					w.Errorf("a call on the promise has returned %q already", text)
				default:
				}
				tt.resolve(resolver)
				if text := receive(w, "greeting", got); !strings.Contains(text, tt.want) {
					w.Errorf("Greet() = %q, want %q in it", text, tt.want)
				}
			}, "alice")
		})
	}
}

// TestPromiseUnused resolves a promise that was released. The object that it resolves to is
// released.
func TestPromiseUnused(t *testing.T) {
	inWorld(t, func(w *world) {
		p, resolver := vat.NewPromise[testapi.Probe](w.at("alice").Vat)
		p.Release()
		late, client := newProbe()
		resolver.Fulfill(client)
		receive(w, "shutdown of the object", late.shut)
	}, "alice")
}

func TestPromiseRejectedTwice(t *testing.T) {
	inWorld(t, func(w *world) {
		p, resolver := vat.NewPromise[testapi.Probe](w.at("alice").Vat)
		defer p.Release()
		resolver.Reject(errors.New("once"))
		w.wantError("Note()", note(w.Context(), p, 1), exc.Failed, "once")
		defer func() {
			if recover() == nil {
				w.Error("the second Reject has not panicked")
			}
		}()
		resolver.Reject(errors.New("twice"))
	}, "alice")
}

// TestPromiseOfClosedVat calls a promise whose vat has closed.
func TestPromiseOfClosedVat(t *testing.T) {
	inWorld(t, func(w *world) {
		alice := w.at("alice")
		p, resolver := vat.NewPromise[testapi.Probe](alice.Vat)
		defer p.Release()
		alice.close()
		if err := note(w.Context(), p, 1); !errors.Is(err, vat.ErrClosed) || exc.IsType(err, exc.Disconnected) {
			w.Errorf("Note() = %v (%v), want ErrClosed, which is not disconnected", err, exc.TypeOf(err))
		}
		late, client := newProbe()
		resolver.Fulfill(client)
		receive(w, "shutdown of the object", late.shut)
	}, "alice")
}
