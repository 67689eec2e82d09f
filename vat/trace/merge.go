package trace

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// Pair joins events into messages. Each log holds one vat's events, in order. The result keeps only the order of each
// link. A message that was not received has no At. The error is a [*MismatchError].
func Pair(logs ...[]Event) ([]Message, error) {
	messages := Merge(logs...)
	count, isLost := map[link]int{}, map[link]bool{}
	for _, m := range messages {
		l := m.link()
		switch {
		case m.T.IsZero():
			return nil, &MismatchError{l.from, l.to, count[l], "was received, but never sent"}
		case m.At.IsZero():
			isLost[l] = true
		case isLost[l]:
			return nil, &MismatchError{l.from, l.to, count[l], "was received, but not the one before"}
		}
		count[l]++
	}
	return messages, nil
}

// Merge is like [Pair], but accepts incomplete logs, in which a vat recorded none or only some of its messages. A
// message that only the receiver has recorded has no T, and one that only the sender has recorded has no At.
//
// Two events are the ends of one message if its kind, ids and embargo are equal. Other fields may differ, such as names
// of methods, which not every vat knows.
func Merge(logs ...[]Event) []Message {
	ends := make([][]*end, len(logs))
	sent, received := map[link][]*end{}, map[link][]*end{}
	var links []link
	for i, log := range logs {
		for _, e := range log {
			x, l := &end{Event: e}, e.Line.link()
			ends[i] = append(ends[i], x)
			if len(sent[l])+len(received[l]) == 0 {
				links = append(links, l)
			}
			if e.Out {
				sent[l] = append(sent[l], x)
			} else {
				received[l] = append(received[l], x)
			}
		}
	}
	var merged []*Message
	for _, l := range links {
		all := mergeLink(sent[l], received[l])
		for i, m := range all {
			m.number = i + 1
		}
		merged = append(merged, all...)
	}
	for _, log := range ends {
		known := map[link]int{}
		for _, e := range log {
			if e.Out {
				e.of.known = maps.Clone(known)
			} else {
				known[e.Line.link()] = e.of.number
			}
		}
	}
	messages := make([]Message, len(merged))
	for i, m := range merged {
		messages[i] = *m
	}
	return messages
}

// An end is an event in Merge, with its message.
type end struct {
	Event
	of *Message
}

// mergeLink returns the messages of one link.
func mergeLink(sent, received []*end) (all []*Message) {
	arrive := func(n int) { // adds n messages that the sender has not recorded
		for _, r := range received[:n] {
			r.of = &Message{Line: r.Line}
			r.of.T, r.of.At = time.Time{}, r.At
			all = append(all, r.of)
		}
		received = received[n:]
	}
	for _, s := range sent {
		m := &Message{Line: s.Line}
		m.T, m.At, s.of = s.At, time.Time{}, m
		if n := slices.IndexFunc(received, s.isOf); n >= 0 {
			arrive(n)
			r := received[0]
			received = received[1:]
			m.At, r.of = r.At, m
			if strings.HasPrefix(m.Interface, "0x") {
				m.Interface, m.Method = r.Line.Interface, r.Line.Method
			}
		}
		all = append(all, m)
	}
	arrive(len(received))
	return all
}

// isOf reports whether e and other are the two ends of a message.
func (e *end) isOf(other *end) bool {
	a, b := e.Line, other.Line
	sameID := a.ID == nil && b.ID == nil || a.ID != nil && b.HasID(*a.ID)
	return sameID && a.Msg == b.Msg && a.Which == b.Which && a.Context == b.Context && a.Embargo == b.Embargo
}
