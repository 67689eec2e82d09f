package telemetry

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

// TestWaitingByName expects a bounded number of series, even if a program looks for many names,
// with the names for which most calls wait.
func TestWaitingByName(t *testing.T) {
	all := []vat.Waiting{{Name: "\xff", Calls: 1}, {Name: strings.Repeat("x", names.MaxNameBytes+1), Calls: 1}}
	for i := range 2 * maxWaitingNames {
		all = append(all, vat.Waiting{Name: fmt.Sprint(i), Calls: i})
	}
	want := map[string]int{otherNames: 2}
	for i := range 2 * maxWaitingNames {
		if i >= maxWaitingNames {
			want[fmt.Sprint(i)] = i
		} else {
			want[otherNames] += i
		}
	}
	if got := waitingByName(all); !maps.Equal(got, want) {
		t.Errorf("waitingByName() of %d names = %v, want %v", len(all), got, want)
	}
}
