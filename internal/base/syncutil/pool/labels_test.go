package pool

import (
	"context"
	"runtime/pprof"
	"strings"
	"testing"
)

type profiledJob func()

func (f profiledJob) Do() { f() }

// TestSharedGoroutinesHaveNoLabels starts them from a request with profiler labels.
func TestSharedGoroutinesHaveNoLabels(t *testing.T) {
	var runners Runners
	defer runners.End()
	for name, start := range map[string]func(func()){
		"Runners": runners.Go,
		"crew":    func(f func()) { new(crew).wake(nil, profiledJob(f)) },
	} {
		requestEnded, profile := make(chan struct{}), make(chan string)
		pprof.Do(t.Context(), pprof.Labels("tenant", name), func(context.Context) {
			start(func() {
				<-requestEnded
				var text strings.Builder
				_ = pprof.Lookup("goroutine").WriteTo(&text, 1)
				profile <- text.String()
			})
		})
		close(requestEnded)
		if strings.Contains(<-profile, `"tenant"`) {
			t.Errorf("%s: a goroutine keeps the labels of a request that has ended", name)
		}
	}
}
