package demo

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/vatwork/vatwork/vat/trace"
)

const introduction = `Alice, Bob and Carol are three processes that form a cluster on this machine.
Carol hosts an object, Bob has a reference to it, and Alice asks Bob for one.
Bob hands the reference off, so that Alice calls Carol directly, with her calls still in order.
`

const messagesLegend = `
These are all of their messages. The numbers are IDs of calls and references, which each connection counts separately.
senderHosted is a reference to an object of the sender, and senderPromise one whose target isn't known yet.
`

// A phase is a part of the exchange. It begins with the first message of a row, and lasts until a later phase begins. Messages that
// are concurrent with it, such as a Finish or a delayed Return, are listed in it, too.
type phase struct {
	firstRow int
	title    string
}

var phases = []phase{
	{bobsPrelude, "Setup: Bob gets a reference to Carol's object, and Alice connects to Bob."},
	{1, "Pipelining: Alice calls foo on Bob, and bar on its result, without waiting for that."},
	{3, "Promises: Bob doesn't know the results yet, so he returns a promise for each."},
	{5, "Provide: foo's result is Carol's object. Bob tells Carol to expect Alice, and forwards bar."},
	{8, "Resolve: Bob tells Alice that Carol hosts both results. A vine is a fallback route through him."},
	{10, "Accept: Alice claims both from Carol, with an embargo. Her disembargoes follow bar through Bob."},
	{14, "Direct calls: Alice calls Carol at once. The embargo holds these calls, so they can't overtake the first bar."},
	{15, "Disembargo: Bob passes them on. When they reach Carol, so has the first bar, and she lifts the embargo."},
	{17, "Results: Carol answers both accepts, and runs the held calls. Alice no longer needs Bob."},
	{18, "Cleanup: all calls are finished, and all references released."},
}

// writeMessages lists the exchange, with a title for each phase.
func writeMessages(w io.Writer, exchange []trace.Message) error {
	var b strings.Builder
	b.WriteString(introduction + messagesLegend)
	later := phases
	for _, m := range exchange {
		if i := slices.IndexFunc(later, func(p phase) bool { return p.firstRow == m.Row }); i >= 0 {
			fmt.Fprintf(&b, "\n%s\n", later[i].title)
			later = later[i+1:]
		}
		fmt.Fprintf(&b, "  %-5s -> %-5s  %s\n", m.From, m.To, m.Text())
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// entriesLegend explains the output of writeEntries, in the terms of docs/concepts.md and docs/architecture.md.
const entriesLegend = `
The protocol consists of actors. Each process is a vat, whose session with a peer supervises one for each call and reference.
"vatnode tree" and the dashboard show the same actors. session/bob/question/0.1 is in the session with Bob, has the ID 0,
and the serial number 1.

Actors, and their states:
  question  A call, as seen by the caller. It is open (the dashboard says asked) until it has returned.
  answer    A call, as seen by the callee. It is open (the dashboard says running, proxied or parked) until it has returned,
            or its results go elsewhere, to a third vat.
  import    A reference, as seen by its holder. It is live while calls go to the peer.
  export    A reference, as seen by the vat that provides it. It is promised until its target is known, and then settled.
  embargo   Holds calls on a new route, so that they don't overtake earlier ones. It is standing until it is lifted.

Messages from the peer:
  Call         A call for this export, or one that is pipelined on this answer.
  Return       The call's results.
  Finish       The caller is done with the call.
  Release      The holder is done with the reference.
  Provide      The introducer tells the host to expect the recipient.
  Resolve      The promise's target is known.
  Accept       The recipient claims the object from the host.
  Disembargo   All earlier calls on the old route have arrived.
  Redirect     The results are for a third vat.

Messages from the actor's own vat:
  Results      The results are ready.
  TargetMoved  The call has reached another object, or a promise.
  Resolved     The promise's target is known, so the peer gets a Resolve.
  Claimed      The recipient's Accept has arrived.
  Lift         The held calls may run.
  Accepted     The Accept that this call was sent behind has succeeded.
  Unused       Nothing in this vat needs the actor anymore.
`

// roles has each player's part in the handoff, by the manual's name for it.
var roles = map[string]string{aliceName: "Alice, the recipient", bobName: "Bob, the introducer", carolName: "Carol, the host"}

// writeEntries lists the messages that each player's entries have received, in order. It names sessions after their peers.
func (d *director) writeEntries(w io.Writer) error {
	const format = "%-6s %-28s %-10s %s\n"
	var pairs []string
	for name, s := range d.states {
		pairs = append(pairs, "session/"+s.ID.Short(), "session/"+name)
	}
	names := strings.NewReplacer(pairs...)
	var b strings.Builder
	b.WriteString(introduction + entriesLegend)
	for _, name := range playerNames {
		fmt.Fprintf(&b, "\n%s:\n", roles[name])
		fmt.Fprintf(&b, format, "vat", "actor", "in state", "receives")
		for _, e := range d.entries[name] {
			fmt.Fprintf(&b, format, name, names.Replace(e.ID), e.State, e.Message)
		}
	}
	_, err := io.WriteString(w, b.String())
	return err
}
