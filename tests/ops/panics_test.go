package ops

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
)

// panicLog runs p for each text on two kinds of receiver, and passes the node's log to checkLog.
func panicLog(t *testing.T, p program, texts []string, checkLog func(t *testing.T, log string)) {
	for _, receiver := range []string{"plain", "durable"} { // An actor would stop after a few panics.
		t.Run(receiver, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				var log fixture.Log
				node := sim.Start("host", func(c *vatwork.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
				x := p.serveAs(t, sim, receiver, node, node)
				for _, text := range texts {
					_, _ = x.Greet(t.Context(), text)
				}
				checkLog(t, log.String())
			})
		})
	}
}

// One bug is logged a few times, although the caller chooses the text of its panic and the depth of its stack.
func TestRepeatedPanicIsCounted(t *testing.T) {
	var parse func(text string, depth int)
	parse = func(text string, depth int) {
		if depth == len(text) {
			panic("cannot parse " + text)
		}
		parse(text, depth+1)
	}
	var texts []string
	for i := range 40 {
		texts = append(texts, strings.Repeat("(", i+1))
	}
	panicLog(t, func(_ context.Context, text string) error { parse(text, 0); return nil }, texts, func(t *testing.T, log string) {
		if n := strings.Count(log, "stack="); n == 0 || n > 14 {
			t.Errorf("%d panics have put %d stacks into the log, want a few", len(texts), n)
		}
	})
}

//go:noinline
func addVoucher(total *int) { *total-- }

//go:noinline
func addShipping(total *int) { *total++ }

// Each bug of a method is logged, even if two panic with the same text, or another one has panicked with many different texts.
func TestEachPanicIsLogged(t *testing.T) {
	var texts []string
	for i := range 12 {
		texts = append(texts, fmt.Sprint("order ", i))
	}
	texts = append(texts, "voucher", "voucher", "voucher", "shipping")
	panicLog(t, func(_ context.Context, text string) error {
		switch text {
		case "voucher":
			addVoucher(nil)
		case "shipping":
			addShipping(nil)
		}
		panic("cannot parse " + text)
	}, texts, func(t *testing.T, log string) {
		for _, bug := range []string{"addVoucher", "addShipping"} {
			if !strings.Contains(log, bug) {
				t.Errorf("the log has no stack with %s", bug)
			}
		}
	})
}
