package vat

import (
	"cmp"
	"maps"
	"slices"
)

// Waiting says how many calls wait for the relays with one name.
type Waiting struct {
	Name  string
	Calls int
	Why   error // as set by Relay.Explain; nil if no call has to wait
}

// Report makes Vat.Waiting count the calls that wait for the relay, under name. Several relays can share a name. Call Report
// before anybody else has the relay.
func (x *Relay) Report(name string) { x.v.reported.Store(x, name) }

// Waiting returns how many calls wait for relays, ordered by their names in Relay.Report. Names without waiting calls are included, as
// long as something refers to their relays.
func (v *Vat) Waiting() []Waiting {
	byName := map[string]Waiting{}
	v.local.Loop.Run(func() {
		for key, value := range v.reported.Range {
			x, name := key.(*Relay), value.(string)
			w := byName[name]
			w.Name, w.Why = name, cmp.Or(w.Why, (*relayed)(x).Waits())
			if x.next != nil {
				w.Calls += x.next.Waiting()
			}
			byName[name] = w
		}
	})
	return slices.SortedFunc(maps.Values(byName), func(a, b Waiting) int { return cmp.Compare(a.Name, b.Name) })
}
