package goroutine

import (
	"context"
	"regexp"
	"runtime/debug"
	"runtime/pprof"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
)

// traceFormat is what Lineage relies on. Go doesn't promise it.
var traceFormat = regexp.MustCompile(`(?s)\Agoroutine (\d+) .*?\ncreated by \S+ in goroutine (\d+)\n`)

// TestLineage fails if a release of Go changes the format of stack traces. A stop would then no longer recognize the calls of
// Shutdown methods.
func TestLineage(t *testing.T) {
	direct := func(f func()) { go f() }
	for name, start := range map[string]func(f func()){
		"go statement": direct,
		"WaitGroup":    new(sync.WaitGroup).Go,
		"elided stack": func(f func()) { go atDepth(1000, f) },
		"labels": func(f func()) {
			pprof.Do(context.Background(), pprof.Labels("goroutine 1 ", "\ncreated by x in goroutine 1\n"), func(context.Context) { go f() })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("GODEBUG", "tracebacklabels=1")
			checkLineage(t, start)
		})
	}
	synctest.Test(t, func(t *testing.T) { checkLineage(t, direct) }) // The header also names the bubble.
}

func checkLineage(t *testing.T, start func(f func())) {
	parent, done := CurrentID(), make(chan struct{})
	start(func() {
		defer close(done)
		trace := debug.Stack()
		ids := traceFormat.FindSubmatch(trace)
		if ids == nil {
			t.Errorf("the format of stack traces has changed, so Lineage has to:\n%s", trace)
			return
		}
		own, creator := Lineage()
		if strconv.FormatUint(own, 10) != string(ids[1]) || strconv.FormatUint(creator, 10) != string(ids[2]) {
			t.Errorf("Lineage() = %d, %d for:\n%s", own, creator, trace)
		}
		if own != CurrentID() || own == parent || creator != parent {
			t.Errorf("Lineage() = %d, %d in goroutine %d, which %d has started", own, creator, CurrentID(), parent)
		}
	})
	<-done
}
