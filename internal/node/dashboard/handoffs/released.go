package handoffs

import (
	"slices"

	"github.com/vatwork/vatwork/internal/builtincall"
	"github.com/vatwork/vatwork/vat/trace"
)

// The dashboards of earlier releases have a record for each handoff. Of a toldRecord, they read only the embedded report and Events,
// and they ignore one without a nonce.

// setHandoffs embeds the first handoff that earlier releases can show. Only its recipient tells them of a forwarded one.
func (t *toldRecord) setHandoffs(all []report, teller string) {
	first := slices.IndexFunc(all, func(h report) bool { return !h.IsForwarded })
	if first < 0 {
		first = slices.IndexFunc(all, func(h report) bool { return h.Recipient == teller })
	}
	if t.More = slices.Clone(all); first >= 0 {
		t.report, t.More = all[first], slices.Delete(t.More, first, first+1)
	}
}

// setEvents keeps the messages of forwarded calls and of markers out of Events. Earlier releases would describe them wrongly.
func (t *toldRecord) setEvents(all []trace.Event) {
	isNew, questions := make([]bool, len(all)), map[key]int{}
	for i, e := range all {
		switch l := e.Line; l.Msg {
		case "call", "provide", "accept":
			kind, _ := builtincall.Classify(l.Interface, l.Method)
			isNew[i], questions[questionKey(l.From, l.To, *l.ID)] = l.Msg == "call" && (l.Nonce != "" || kind != builtincall.Ordinary), i
		case "thirdPartyAnswer":
			isNew[i], questions[questionKey(l.To, l.From, *l.ID)] = true, i
		case "return":
			question, isKnown := questions[questionKey(l.To, l.From, *l.ID)]
			isNew[i] = l.Nonce != "" || isKnown && isNew[question] && len(contactsIn(l)) == 0
		}
	}
	t.Events, t.Forwarding = nil, nil
	for i, e := range all {
		if isNew[i] {
			t.Forwarding = append(t.Forwarding, e)
		} else {
			t.Events = append(t.Events, e)
		}
	}
}

// allEvents undoes setEvents.
func (t *toldRecord) allEvents() []trace.Event {
	all := slices.Concat(t.Events, t.Forwarding)
	slices.SortStableFunc(all, func(a, b trace.Event) int { return a.At.Compare(b.At) })
	return all
}
