package main

import (
	"errors"
	"testing"
)

// Each row checks the results of its operations.
func TestRows(t *testing.T) {
	for _, r := range rows {
		w := new(world)
		if err := errors.Join(r.run(t.Context(), w, 200), w.close()); err != nil {
			t.Errorf("%s: %v", r.name, err)
		}
	}
}

func TestSumProfile(t *testing.T) {
	all, outside := sumProfile("events: Ir\nfl=a.go\nfn=main.f\n3 10\n4 5\nfn=runtime.g\n7 100\nfn=main.h\n0 1\nsummary: 116\n")
	if all != 116 || outside != 16 {
		t.Errorf("sumProfile() = %v, %v; want 116, 16", all, outside)
	}
}
