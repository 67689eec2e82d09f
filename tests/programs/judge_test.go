package programs

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A rule judges a measure. A value is worse than the other release's if it is over times*other+plus, and far from its
// bound if it is over 3*bound+slack. Never widen a margin to get past a finding: list that in seeds.txt.
type rule struct {
	text               string
	times, plus, slack float64
}

var rules = map[string]rule{
	"done":         {"the job was done after %.1f s", 2, 1, 5},
	"wait":         {"an item took %.1f s", 2, 1, 5},
	"overtaken":    {"an item was overtaken %.1f times by each lane", 2, 1, 0},
	"runs":         {"the method ran %.1f times for each item", 2, 0.5, 0},
	"failed-calls": {"%.0f calls failed", 2, 3, 0},
	"missed":       {"%.0f never arrived", 2, 3, 0},
	"lost":         {"%.0f orders were neither placed nor reported", 1, 0, 0},
	"late":         {"%.0f values arrived after their subscriber had left", 1, 0, 0},
	"dead-letters": {"%.0f messages became dead letters", 1, 0, 0},
	"close":        {"a Close took %.1f s", 2, 1, 3},
	"close-errors": {"%.0f Close calls failed", 1, 0, 0},
	"share":        {"the new node got %.0f%% of the work that began over 20 s after its join", 1.5, 5, 0}, // Less is worse.
}

type verdict string

const (
	worse  verdict = "WORSE"
	better verdict = "better"
	far    verdict = "far from its bound"
)

type finding struct {
	verdict       verdict
	measure, text string
}

// span returns a measure's lowest and highest value, if all runs have one.
func span(runs []result, measure string) (low, high float64, ok bool) {
	var values []float64
	for _, run := range runs {
		value, ok := run.Measures[measure]
		if !ok {
			return 0, 0, false
		}
		values = append(values, value)
	}
	return slices.Min(values), slices.Max(values), true
}

// judge returns the findings that hold between each of these runs and each of the others.
func judge(p plan, these, others []result) (found []finding) {
	bounds, _, _ := p.ideal()
	_, _, hasValues := span(others, "topic.wait")
	if hasValues && !slices.ContainsFunc(these, func(r result) bool { return r.Measures["topic.wait"] > 0 }) {
		found = append(found, finding{worse, "topic.missed", "no value arrived"})
	}
	for _, measure := range slices.Sorted(maps.Keys(these[0].Measures)) {
		owner, name, _ := strings.Cut(measure, ".")
		r := rules[name]
		best, worst, ok := span(these, measure)
		otherBest, otherWorst, hasOther := span(others, measure)
		bound, hasBound := bounds[measure]
		if !ok || (owner == "topic" || owner == "visitor") && p.Event == "crash" { // A crash loses whatever happens to be in flight.
			continue
		}
		exceeds := func(a, b, times, plus float64) bool { return a > times*b+plus }
		switch {
		case name == "done", name == "wait":
			r.plus += p.Luck.Seconds()
		case owner == "reports" && p.Event != "crash": // There are few, and each is the program's last chance.
			r.plus = 0
		case name == "share":
			best, worst, otherBest, otherWorst = worst, best, otherWorst, otherBest
			exceeds = func(a, b, times, plus float64) bool { return b > times*a+plus }
		}
		text := fmt.Sprintf(r.text, best)
		switch {
		case !hasOther:
		case name == "close" && hasBound && max(best, otherBest) < bound+1: // It is luck whether a method is running.
		case exceeds(best, otherWorst, r.times, r.plus):
			found = append(found, finding{worse, measure, fmt.Sprintf("%s, against %.1f", text, otherWorst)})
		case exceeds(otherBest, worst, r.times, r.plus):
			found = append(found, finding{better, measure, fmt.Sprintf("%s, against %.1f", text, otherBest)})
		}
		if hasBound && exceeds(best, bound, 3, r.slack) {
			found = append(found, finding{far, measure, fmt.Sprintf("%s, with a bound of %.1f", text, bound)})
		}
	}
	return found
}
