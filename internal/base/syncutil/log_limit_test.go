package syncutil

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// Two of five events are logged in the first minute. The next line counts the other three, and the one after it doesn't.
func TestLogLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit LogLimit
		var got []string
		for i := range 7 {
			if i == 5 {
				time.Sleep(time.Minute)
			}
			if attrs, ok := limit.Allow(2, time.Minute, "event", i); ok {
				got = append(got, fmt.Sprint(attrs))
			}
		}
		if want := []string{"[event 0]", "[event 1]", "[event 5 earlier ones not logged 3]", "[event 6]"}; !slices.Equal(got, want) {
			t.Errorf("logged %q, want %q", got, want)
		}
	})
}
