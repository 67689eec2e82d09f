package turns

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestDelay runs steps half a tick apart: s sets the delay, c cancels it, and a digit is how often it must have expired by then.
func TestDelay(t *testing.T) {
	for name, steps := range map[string]string{
		"it expires once":                    "s000111111",
		"setting it again doesn't extend it": "ssss111111",
		"canceled before the first tick":     "sc00000000",
		"canceled after the first tick":      "s00c000000",
		"set again after Cancel":             "s0cs001111",
		"set again after it has expired":     "s00011s11122",
		"set again after an idle time":       "sc0000s00011",
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Config{}, func(t *testing.T, r *recorder) {
				var expired atomic.Int32
				d := r.NewDelay(func() { expired.Add(1) })
				for i, step := range steps {
					switch got := expired.Load(); {
					case step == 's':
						d.Set()
					case step == 'c':
						d.Cancel()
					case got != step-'0':
						t.Errorf("step %d of %s: expired %d times", i, steps, got)
					}
					time.Sleep(tickEvery / 2)
					synctest.Wait()
				}
				if r.alarm.isSet.Load() {
					t.Error("the loop still ticks")
				}
			})
		})
	}
}
