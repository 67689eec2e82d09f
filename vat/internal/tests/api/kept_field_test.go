package api

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// TestKeptField keeps a capability from results that have not arrived yet, releases the results, and lets the context end. The call
// continues until the capability is released, too.
func TestKeptField(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	uses := []struct {
		name string
		use  func(w *world, p *probe, kept testapi.Probe) error
	}{
		{"called before the results", func(w *world, p *probe, kept testapi.Probe) error {
			answer, release := kept.Note(w.Context(), ofNote(1))
			defer release()
			p.goOn <- struct{}{}
			_, err := answer.Struct()
			return err
		}},
		{"called after the results", func(w *world, p *probe, kept testapi.Probe) error {
			p.goOn <- struct{}{}
			return errors.Join(kept.Resolve(w.Context()), note(w.Context(), kept, 1))
		}},
		{"passed on before the results", func(w *world, p *probe, kept testapi.Probe) error {
			answer, release := w.at("alice").connected("bob").Pass(w.Context(), func(p testapi.Reference) error {
				return p.SetProbe(kept.AddRef())
			})
			defer release()
			p.goOn <- struct{}{}
			return note(w.Context(), answer.Probe(), 1)
		}},
		{"referred to by another reference", func(w *world, p *probe, kept testapi.Probe) error {
			again := kept.AddRef()
			defer again.Release()
			kept.Release()
			p.goOn <- struct{}{}
			return note(w.Context(), again, 1)
		}},
		{"released", func(w *world, p *probe, kept testapi.Probe) error {
			kept.Release()
			if err := receive(w, "end of Wait", p.waited); !errors.Is(err, context.Canceled) {
				return fmt.Errorf("the method has ended with %v, want %v", err, context.Canceled)
			}
			return note(w.Context(), w.at("alice").local, 1) // for the check below
		}},
	}
	for _, host := range []string{"alice", "bob"} {
		for _, tt := range uses {
			t.Run(tt.name+", host "+host, func(t *testing.T) {
				inWorld(t, func(w *world) {
					alice := w.at("alice")
					p, unused := newProbe()
					defer unused.Release()
					c, err := vat.Spawn[testapi.Probe](w.at(host).Vat, testapi.Probe_Methods, func() testapi.Probe_Server {
						return struct{ testapi.Probe_Server }{p}
					})
					if err != nil {
						w.Fatal(err)
					}
					p.keep(alice.local.AddRef())
					if host != "alice" {
						w.at(host).object.keep(c)
						kept, release := alice.connected(host).Kept(w.Context(), nil)
						defer release()
						results, err := kept.Struct()
						if err != nil {
							w.Fatal(err)
						}
						c = results.Probe().AddRef()
					}
					defer c.Release()

					ctx, cancel := context.WithCancel(w.Context())
					answer, release := c.Wait(ctx, nil)
					kept := answer.Probe().AddRef()
					defer kept.Release()
					receive(w, "call of Wait", p.waiting)
					release()
					synctest.Wait()
					cancel()
					synctest.Wait()
					if len(p.waited) > 0 {
						w.Fatalf("the method has ended with %v, though a result is kept", <-p.waited)
					}
					if err := tt.use(w, p, kept); err != nil {
						w.Error(err)
					}
					alice.object.wantNotes(w, 1)
				}, "alice", "bob")
			})
		}
	}
}

// TestKeptFieldMeanwhile releases results before they arrive, while another goroutine calls a capability from them, and releases it
// as soon as the call is made.
func TestKeptFieldMeanwhile(t *testing.T) {
	longtests.Slow(t)
	longtests.Extra(t)
	capnpbugs.SkipIfOff(t)
	inWorld(t, func(w *world) {
		bob := w.at("alice").connected("bob")
		w.at("bob").object.keep(w.at("alice").local.AddRef())
		for range 3000 {
			answer, release := bob.Kept(w.Context(), nil)
			kept := answer.Probe().AddRef()
			called := make(chan error)
			go func() {
				noted, release := kept.Note(w.Context(), ofNote(1))
				defer release()
				kept.Release()
				_, err := noted.Struct()
				called <- err
			}()
			release()
			if err := <-called; err != nil {
				w.Fatal(err)
			}
		}
	}, "alice", "bob")
}
