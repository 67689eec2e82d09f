package engine

import (
	"testing"

	"github.com/vatwork/vatwork/vat/internal/graph"
)

// TestTraceBeforeDestination traces waits on a reference whose destination a queued event has yet to set, as after FromClient.
func TestTraceBeforeDestination(t *testing.T) {
	e := NewAlone()
	defer e.Close()
	r := NewRef(e, nil)
	e.Loop.Run(func() {
		defer func() {
			if reason := recover(); reason != nil {
				t.Errorf("the trace has panicked: %v", reason)
			}
		}()
		if origin := (SentCall{&Call{request: request{to: r}}}).origin(); origin != nil {
			t.Errorf("the call's origin is %v, want none", origin)
		}
		raw := &Call{request: request{to: r}}
		raw.raw = &Raw{Target: func() graph.Destination { return r.DestinationFor(e) }} // as for the client of NewPromise
		if origin := (SentCall{raw}).origin(); origin != nil {
			t.Errorf("the raw call's origin is %v, want none", origin)
		}
		if at := (*promised)(r).trace().place; at.Call != nil {
			t.Errorf("the reference waits at %v, want nowhere", at)
		}
	})
	r.Release()
}
