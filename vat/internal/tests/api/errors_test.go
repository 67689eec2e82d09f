package api

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// A brokenProbe returns err in its method Note.
type brokenProbe struct {
	testapi.Probe_Server
	err error
}

func (f brokenProbe) Note(context.Context, testapi.Probe_note) error { return f.err }

// TestErrorCode checks that codes and details arrive with their error, even through a vat that wraps the error.
func TestErrorCode(t *testing.T) {
	const (
		notFound vat.ErrorCode = "not found"
		gone     vat.ErrorCode = "gone"
		other    vat.ErrorCode = "other"
		left     uint64        = 0xd3b1fca5b0a9a2c1
	)
	inWorld(t, func(w *world) {
		err := fmt.Errorf("item 7: %w", errors.Join(notFound, vat.WithDetail(gone, left, []byte("3"))))
		w.at("carol").object.keep(testapi.Probe_ServerToClient(brokenProbe{err: err}))
		kept, release := w.at("bob").reach("carol").Kept(w.Context(), nil)
		defer release()
		atBob := kept.Probe()
		w.at("bob").object.keep(testapi.Probe_ServerToClient(wrapper{to: atBob}))
		again, release := w.at("alice").reach("bob").Kept(w.Context(), nil)
		defer release()
		for _, p := range []testapi.Probe{atBob, again.Probe()} {
			err := note(w.Context(), p, 1)
			for code, want := range map[vat.ErrorCode]bool{notFound: true, gone: true, other: false} {
				if got := errors.Is(err, code); got != want {
					w.Errorf("errors.Is(%v, %q) = %v, want %v", err, code, got, want)
				}
			}
			if got := vat.CodeOf(err); got != notFound {
				w.Errorf("CodeOf(%v) = %q, want the first code", err, got)
			}
			if data, ok := vat.DetailOf(err, left); string(data) != "3" || !ok {
				w.Errorf("DetailOf(%v) = %q, %v, want 3", err, data, ok)
			}
			if data, ok := vat.DetailOf(err, left+1); ok {
				w.Errorf("DetailOf(%v) of another id = %q, want none", err, data)
			}
			if got := exc.TypeOf(err); got != exc.Failed {
				w.Errorf("TypeOf(%v) = %v, want failed", err, got)
			}
		}
	}, "alice", "bob", "carol")
	if err := vat.WithDetail(nil, left, nil); err != nil {
		t.Errorf("WithDetail(nil) = %v, want nil", err)
	}
}
