package api

import (
	"context"
	"testing"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// readOften reads data as a program reads its configuration: more often than go-capnp allows for messages of strangers.
func readOften(data func() ([]byte, error)) error {
	for range 1000 {
		if _, err := data(); err != nil {
			return err
		}
	}
	return nil
}

// A rereader reads the parameters of Echo often.
type rereader struct{ *probe }

func (rereader) Shutdown() {}

func (x rereader) Echo(ctx context.Context, call testapi.Probe_echo) error {
	if err := readOften(call.Args().Data); err != nil {
		return err
	}
	return x.probe.Echo(ctx, call)
}

// TestRereads reads the parameters and the results of one call 1,000 times each: 200 MB in all.
func TestRereads(t *testing.T) {
	capnpbugs.SkipIfOff(t)
	inWorld(t, func(w *world) {
		object, unused := newProbe()
		unused.Release()
		byGo := testapi.Probe_ServerToClient(rereader{object})
		defer byGo.Release()
		spawned, err := vat.Spawn[testapi.Probe](w.at("bob").Vat, testapi.Probe_Methods, func() testapi.Probe_Server { return rereader{object} })
		if err != nil {
			w.Fatal(err)
		}
		defer spawned.Release()
		w.at("bob").object.keep(byGo.AddRef())
		kept, release := w.at("alice").reach("bob").Kept(w.Context(), nil)
		defer release()
		for name, c := range map[string]testapi.Probe{"in the same vat": spawned, "from another vat": kept.Probe()} {
			answer, release := c.Echo(w.Context(), func(p testapi.Content) error { return p.SetData(make([]byte, 100_000)) })
			results, err := answer.Struct()
			if err == nil {
				err = readOften(results.Data)
			}
			if err != nil {
				w.Errorf("a call %s: %v", name, err)
			}
			release()
		}
	}, "alice", "bob")
}
