package session

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// showSteps returns the steps that led to the current state, each with the messages that it sent.
func (s *search) showSteps() string {
	var b strings.Builder
	for i, x := range s.path {
		fmt.Fprintf(&b, "%3d %s\n", i+1, s.show(x))
		for _, e := range x.from.edges {
			if e.event != x.event {
				continue
			}
			for _, p := range e.sent {
				fmt.Fprintf(&b, "          to %s: %s\n", vatName(p.to), p)
			}
			for _, name := range e.to.arrived[len(x.from.arrived):] {
				fmt.Fprintf(&b, "          runs %s\n", name)
			}
			for _, name := range slices.Sorted(maps.Keys(e.to.outcomes)) {
				if x.from.outcomes[name] == 0 {
					fmt.Fprintf(&b, "          %s %s\n", name, []string{callSucceeded: "returns", callDisconnected: "fails", callCanceled: "is canceled"}[e.to.outcomes[name]])
				}
			}
		}
	}
	return b.String()
}

func (s *search) show(x step) string {
	vat, peer := vatName(x.vat), vatName(x.event.peer)
	switch x.event.kind {
	case receives:
		return fmt.Sprintf("%s from %s: %s", vat, peer, x.event.packet)
	case runsScript:
		done := 0
		for v := x.from; v.parent != nil; v = v.parent {
			if v.event.kind == runsScript {
				done++
			}
		}
		return slices.DeleteFunc(slices.Concat(s.plan.setup, s.plan.script), func(line string) bool { return line[:1] != vat })[done]
	case resumes:
		return vat + " continues " + x.event.method
	case endsRead:
		return vat + " ends a read"
	case picksUp:
		return vat + " runs its background pickups"
	case endsGrace:
		return vat + " stops waiting for its connection to " + peer
	case fallsSilent:
		return vat + " takes " + peer + " for silent"
	case redials:
		return vat + " dials " + peer + " again"
	case failsToDial:
		return vat + " can't reach " + peer
	case losesPeer:
		return vat + " loses its connection to " + peer
	case releasesAll:
		return vat + " releases its references"
	case timesOut:
		return "the deadlines of " + vat + " pass"
	}
	return "b crashes"
}

func (p *packet) String() string {
	if p.message == nil {
		return "hello"
	}
	if n, ok := p.message.Payload.Content.(*note); ok && n.method != "" {
		return showMessage(p.message) + " (" + n.method + ")"
	}
	return showMessage(p.message)
}

// showMessage returns m as one line of a trace.
func showMessage(m *rpc.Message) string {
	words := []string{kinds[m.Kind], fmt.Sprint(m.ID)}
	add := func(when bool, format string, args ...any) {
		if when {
			words = append(words, fmt.Sprintf(format, args...))
		}
	}
	hasTarget := m.Kind == rpc.Call || m.Kind == rpc.Provide || m.Kind == rpc.Disembargo
	add(hasTarget && m.Target.OnAnswer, "on answer %d%s", m.Target.ID, showPath(m.Target.Path))
	add(hasTarget && !m.Target.OnAnswer, "on import %d", m.Target.ID)
	add(m.Method == rpc.NoOp, "noOp")
	add(m.Method == rpc.Arrival, "arrival")
	add(m.Method == methods[1], "early")
	add(m.Method.Ordinal == builtin.CycleOrdinal, "cycle test")
	add(m.ResultsTo != rpc.Caller, "results to %s", nameAt(m.ResultsTo, "caller yourself thirdParty"))
	add(m.Kind == rpc.Return, "%s", nameAt(m.Returns, "results exception canceled resultsSentElsewhere takeFromOtherQuestion awaitFromThirdParty"))
	add(m.Returns == rpc.TakeFromOtherQuestion, "%d", m.OtherQuestion)
	add(m.Kind == rpc.Disembargo, "%s", nameAt(m.Context, "senderLoopback receiverLoopback accept"))
	add(m.Kind == rpc.Release, "count %d", m.Count)
	add(m.Kind == rpc.Resolve && m.Exception == nil, "to %s", showDescriptor(m.Cap))
	for _, d := range m.Payload.Caps {
		add(true, "[%s]", showDescriptor(d))
	}
	if a := m.Await; a != nil {
		add(true, "%s nonce %s", a.Recipient, showNonce(a.Nonce[:]))
		for _, kept := range a.Kept {
			add(true, "kept %s", showNonce(kept.Nonce[:]))
		}
	}
	if c := m.Completion; c != nil {
		add(true, "by %s nonce %s", c.Introducer, showNonce(c.Nonce[:]))
	}
	add(m.Embargo != "", "embargo %s", showNonce([]byte(m.Embargo)))
	add(m.Await != nil && m.Await.NamesTarget, "namesTarget")
	add(m.Kind == rpc.ThirdPartyAnswer && m.Cap.Kind != rpc.None, "target %s", showDescriptor(m.Cap))
	add(m.Kind == rpc.Resolve && m.Target.OnAnswer, "of an answer")
	add(m.NoFinishNeeded, "noFinishNeeded")
	add(m.ReleaseParamCaps, "releaseParamCaps")
	add(m.ReleaseResultCaps, "releaseResultCaps")
	add(m.LetBegin, "letBegin")
	add(m.Exception != nil, "%q", m.Exception)
	return strings.Join(words, " ")
}

func showDescriptor(d rpc.Descriptor) string {
	text := fmt.Sprint(nameAt(d.Kind, "none senderHosted senderPromise receiverHosted receiverAnswer thirdPartyHosted"), " ", d.ID, showPath(d.Path))
	if c := d.Contact; c != nil {
		text += fmt.Sprintf(" at %s nonce %s", c.Host, showNonce(c.Nonce[:]))
	}
	return text
}

func showPath(p rpc.Path) string {
	if p == "" {
		return ""
	}
	return fmt.Sprint(".", slices.Index(paths, p))
}

func showNonce(n []byte) string { return fmt.Sprintf("%x", strings.TrimRight(string(n), "\x00")) }

// nameAt returns the i-th of the names, or i if there are too few.
func nameAt[T ~uint8](i T, names string) string {
	if all := strings.Fields(names); int(i) < len(all) {
		return all[i]
	}
	return fmt.Sprint(uint8(i))
}
