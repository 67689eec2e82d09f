package health

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// TestPulse checks a function that hangs, and then returns. It runs once at a time.
func TestPulse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pulse
		var beats atomic.Int32
		goOn := make(chan struct{})
		hang := func() { beats.Add(1); <-goOn }
		for range 3 {
			if err := p.check(hang); err == nil || !strings.Contains(err.Error(), "does not answer within 5s") {
				t.Errorf("check() = %v, want an error, because the function hangs", err)
			}
		}
		if beats.Load() != 1 {
			t.Errorf("the function was called %d times, want once", beats.Load())
		}
		close(goOn)
		if err := p.check(func() {}); err != nil {
			t.Errorf("check() = %v, want nil, because the function returns", err)
		}
	})
}

// TestAnswersOfPromise asks for the health of an object that is not known yet, and never will be.
func TestAnswersOfPromise(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network, err := transport.NewMemory().Vat("host", transport.Config{})
		if err != nil {
			t.Fatal(err)
		}
		v, err := vat.New(vat.Config{Network: network})
		if err != nil {
			t.Fatal(err)
		}
		defer kernel.Of(v).Abort()
		c, _ := vat.NewPromise[ref.Ref](v)
		defer c.Release()
		if err := Answers(t.Context(), c); !errors.Is(err, errHangs) {
			t.Errorf("Answers() = %v, want %v", err, errHangs)
		}
	})
}
