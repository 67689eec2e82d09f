package api

import (
	"context"
	"errors"
	"fmt"
	"strings"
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

// TestErrorCodeBesideLargeDetails shows that details which don't fit into an exception displace neither codes nor later details.
func TestErrorCodeBesideLargeDetails(t *testing.T) {
	const (
		notFound      vat.ErrorCode = "not found"
		invalid       vat.ErrorCode = "invalid"
		report, count uint64        = 0xd3b1fca5b0a9a2c1, 0xd3b1fca5b0a9a2c2
	)
	var rows, repeats error
	for i := range 20 {
		rows = errors.Join(rows, vat.WithDetail(errors.New("bad row"), report, []byte{byte(i)}))
		repeats = errors.Join(repeats, invalid)
	}
	inWorld(t, func(w *world) {
		for name, c := range map[string]struct {
			before  error
			omitted string
		}{
			"too large":      {vat.WithDetail(invalid, report, make([]byte, 20_000)), "(1 of its details omitted"},
			"just too large": {vat.WithDetail(invalid, report, make([]byte, 16<<10)), "(1 of its details omitted"},
			"too many":       {errors.Join(rows, invalid), "(8 of its details omitted"},
			"repeated":       {repeats, ""},
		} {
			sent := vat.WithDetail(errors.Join(c.before, notFound, context.DeadlineExceeded), count, []byte("20"))
			w.at("bob").object.keep(testapi.Probe_ServerToClient(brokenProbe{err: sent}))
			kept, release := w.at("alice").reach("bob").Kept(w.Context(), nil)
			err := note(w.Context(), kept.Probe(), 1)
			release()
			if vat.CodeOf(err) != invalid || !errors.Is(err, notFound) || !errors.Is(err, context.DeadlineExceeded) {
				w.Errorf("%s: the error lacks a code or its timeout: %v", name, err)
			}
			if data, _ := vat.DetailOf(err, count); string(data) != "20" {
				w.Errorf("%s: the small detail is %q, want 20", name, data)
			}
			if text := err.Error(); !strings.Contains(text, c.omitted) || c.omitted == "" && strings.Contains(text, "omitted") {
				w.Errorf("%s: the error is %q, want it to say %q", name, text, c.omitted)
			}
		}
	}, "alice", "bob")
}
