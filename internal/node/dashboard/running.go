package dashboard

import (
	"slices"
	"strings"

	"github.com/vatwork/vatwork/vat"
)

// A callRow stands for running calls that differ only in their callers and ages, such as a crowd's subscriptions.
type callRow struct {
	vat.RunningCall // the oldest one
	Count           int
	HasOtherCallers bool
}

// groupCalls returns up to maxCallRows rows in the order of their first calls, and the number of calls that are in none.
func groupCalls(calls []vat.RunningCall) (rows []*callRow, more int) {
	type identity struct {
		actor, method, waits string
		queued               int
	}
	byIdentity := map[identity]*callRow{}
	for _, c := range calls {
		waits := waitsWithoutPlaces(c)
		id := identity{c.Actor, c.Method, strings.Join(waits, "\n"), c.Queued}
		row := byIdentity[id]
		switch {
		case row == nil && len(rows) == maxCallRows:
			more++
			continue
		case row == nil:
			row = &callRow{RunningCall: c}
			byIdentity[id], rows = row, append(rows, row)
		case !slices.Equal(row.WaitsFor, c.WaitsFor):
			row.WaitsFor = waits
		}
		row.Count++
		row.HasOtherCallers = row.HasOtherCallers || c.Caller != row.Caller
	}
	return rows, more
}

// waitsWithoutPlaces returns what c waits for, but not where, because each subscription waits at its own subscriber. Waits
// in a cycle stay whole.
func waitsWithoutPlaces(c vat.RunningCall) (waits []string) {
	for _, wait := range c.WaitsFor {
		if !strings.HasSuffix(wait, "[possible deadlock]") {
			wait, _, _ = strings.Cut(wait, " at ")
		}
		waits = append(waits, wait)
	}
	return waits
}
