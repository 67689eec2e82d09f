package dashboard

import (
	"fmt"
	"testing"

	"github.com/vatwork/vatwork/vat"
)

// Calls that block others, wait for something else or may be deadlocked don't disappear in a crowd's row.
func TestGroupCalls(t *testing.T) {
	calls := []vat.RunningCall{
		{Queued: 3},
		{Caller: "a", WaitsFor: []string{"show at a"}},
		{Caller: "b", WaitsFor: []string{"show at b"}},
		{WaitsFor: []string{"show at c [possible deadlock]"}},
		{WaitsFor: []string{"read at d"}},
		{WaitsFor: []string{"read at d"}},
		{},
	}
	for i := range maxCallRows {
		calls = append(calls, vat.RunningCall{Actor: fmt.Sprint(i)})
	}
	rows, more := groupCalls(append(calls, vat.RunningCall{}))
	got := ""
	for _, r := range rows[:5] {
		got += fmt.Sprint(r.Count, r.HasOtherCallers, r.WaitsFor, "; ")
	}
	if want := "1 false []; 2 true [show]; 1 false [show at c [possible deadlock]]; 2 false [read at d]; 2 false []; "; got != want || more != 5 {
		t.Errorf("got %q and %d more, want %q and 5", got, more, want)
	}
}
