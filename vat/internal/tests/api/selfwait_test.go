package api

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// A patient object calls next in its method Note, and waits for the answer.
type patient struct {
	testapi.Probe_Server
	next testapi.Probe
}

func (p *patient) Note(ctx context.Context, _ testapi.Probe_note) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	answer, release := p.next.Note(ctx, ofNote(1))
	defer func() { go release() }() // release may block, even after ctx has ended
	select {
	case <-answer.Done():
		_, err := answer.Struct()
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// TestObjectWaitsForItself makes objects wait for each other in a ring. They use the code of capnpc-go, whose waits
// the vat can't see. So no call fails early, and the vat logs the cycle once.
func TestObjectWaitsForItself(t *testing.T) {
	server := func(v *vat.Vat, p *patient) testapi.Probe {
		c, promise := vat.NewPromise[testapi.Probe](v) // Otherwise go-capnp would deliver the calls without the vat.
		promise.Fulfill(testapi.Probe_ServerToClient(p))
		return c
	}
	spawn := func(v *vat.Vat, p *patient) testapi.Probe {
		c, err := vat.Spawn[testapi.Probe](v, testapi.Probe_Methods, func() testapi.Probe_Server { return p })
		if err != nil {
			panic(err)
		}
		return c
	}
	for _, tt := range []struct {
		name string
		make []func(*vat.Vat, *patient) testapi.Probe
	}{
		{"actor", []func(*vat.Vat, *patient) testapi.Probe{spawn}},
		{"ring of actors", []func(*vat.Vat, *patient) testapi.Probe{spawn, spawn, spawn}},
		{"server", []func(*vat.Vat, *patient) testapi.Probe{server}},
		{"ring of both", []func(*vat.Vat, *patient) testapi.Probe{server, server, spawn}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if tt.name == "server" || tt.name == "ring of both" {
				capnpbugs.SkipIfOff(t)
			}
			inWorld(t, func(w *world) {
				var log bytes.Buffer
				alice := w.start("alice", func(cfg *vat.Config, _ *transport.Config) {
					cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
				})
				var ring []*patient
				var clients []testapi.Probe
				for _, make := range tt.make {
					p := &patient{}
					ring, clients = append(ring, p), append(clients, make(alice.Vat, p))
				}
				for i, p := range ring {
					p.next = clients[(i+1)%len(ring)]
				}
				alice.object.keep(clients[0].AddRef())
				kept, release := w.start("bob").reach("alice").Kept(w.Context(), nil)
				defer release()
				ctx, cancel := context.WithTimeout(w.Context(), 4*time.Second)
				defer cancel()
				if err := note(ctx, kept.Probe(), 1); !errors.Is(err, context.DeadlineExceeded) {
					w.Errorf("Note() = %v, want a timeout", err)
				}
				synctest.Wait()
				if n := bytes.Count(log.Bytes(), []byte("possible deadlock")); n != 1 {
					w.Errorf("the log says so %d times, want once:\n%s", n, &log)
				}
				for _, c := range clients {
					c.Release()
				}
			})
		})
	}
}
