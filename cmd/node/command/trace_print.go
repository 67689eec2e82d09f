package command

import (
	"bufio"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/internal/core/mermaid"
	"github.com/vatwork/vatwork/transport"
)

// A tracePrinter merges the messages of several nodes. It prints the sender's report of a message if the sender is being traced, and
// otherwise the receiver's. The nodes share this machine's clock, and record a message before they send or handle it. So the order
// of their times is a causal order.
type tracePrinter struct {
	out       *bufio.Writer
	log       io.Writer
	isMermaid bool

	nodes   []*nodeLines
	methods map[string]string // names from any node, by control.MethodKey
	diagram *mermaid.Diagram  // nil unless isMermaid
	width   int               // of the longest name so far
}

// nodeLines has what a node has reported.
type nodeLines struct {
	name  string
	id    transport.VatID
	queue []control.TracedMessage // not printed yet
	until time.Time               // it has reported all earlier messages

	isGone        bool
	lostAt, since time.Time // it wasn't traced between these two, or after lostAt if it is gone

	dropped uint64    // lines, not announced yet
	toldAt  time.Time // when drops were last announced
}

const (
	maxLag     = time.Second // how long the lines of other nodes wait for a node that is slow or paused
	maxWaiting = 1 << 14     // lines of one node that wait so
)

func newTracePrinter(out, log io.Writer, isMermaid bool) *tracePrinter {
	return &tracePrinter{out: bufio.NewWriter(out), log: log, isMermaid: isMermaid, methods: map[string]string{}}
}

// add adds a node, before run.
func (p *tracePrinter) add(name string, id transport.VatID) {
	now := time.Now()
	p.nodes = append(p.nodes, &nodeLines{name: name, id: id, lostAt: now, since: now, until: now})
	p.width = max(p.width, len(name))
}

// run prints the nodes' messages until updates is closed, or all nodes are gone.
func (p *tracePrinter) run(updates <-chan traceUpdate) error {
	var names []string
	for _, n := range p.nodes {
		names = append(names, n.name)
	}
	p.note("tracing %s", strings.Join(names, ", "))
	if p.isMermaid {
		p.diagram = mermaid.New(p.out)
		for _, name := range names {
			p.diagram.Participant(oneLine(name))
		}
	}
	for u := range updates {
		p.update(u)
		if err := p.out.Flush(); err != nil {
			return err
		}
		if !slices.ContainsFunc(p.nodes, func(n *nodeLines) bool { return !n.isGone }) {
			break
		}
	}
	for p.printNext(nil) {
	}
	for _, n := range p.nodes {
		p.noteDropped(n)
	}
	return p.out.Flush()
}

func (p *tracePrinter) update(u traceUpdate) {
	n := p.nodes[u.node]
	switch {
	case u.lost != nil:
		n.isGone, n.lostAt = true, n.until
	case u.back != "":
		n.id, n.isGone, n.since, n.until = u.back, false, time.Now(), time.Now()
		p.note("tracing %s again", n.name)
	default:
		isEarly := func(m control.TracedMessage) bool { return m.At.Before(n.since) } // Its peer's report may have been printed.
		n.queue, n.until = append(n.queue, slices.DeleteFunc(u.batch.Messages, isEarly)...), u.batch.Until
		for sender, count := range u.batch.Dropped {
			if !p.isTraced(sender, n.until) {
				n.dropped += count
			}
		}
		maps.Copy(p.methods, u.batch.Names)
	}
	for until := p.completeUntil(); p.printNext(&until); {
	}
	if time.Since(n.toldAt) >= time.Second {
		p.noteDropped(n)
	}
	if u.lost != nil {
		p.note("no longer tracing %s: %v", n.name, u.lost)
	}
}

// completeUntil returns the time up to which messages can be printed, because no node will report an earlier one, or because
// they can't wait any longer.
func (p *tracePrinter) completeUntil() time.Time {
	earliest, overdue := time.Now(), time.Time{}
	for _, n := range p.nodes {
		if !n.isGone && n.until.Before(earliest) {
			earliest = n.until
		}
		due := n.until.Add(-maxLag)
		if excess := len(n.queue) - maxWaiting; excess > 0 {
			due = later(due, n.queue[excess].At)
		}
		overdue = later(overdue, due)
	}
	return later(earliest, overdue)
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// printNext takes the oldest waiting message, and prints it unless that is left to its sender. It reports false if there is no message
// up to a time, which may be nil.
func (p *tracePrinter) printNext(until *time.Time) bool {
	var n *nodeLines
	for _, x := range p.nodes {
		if len(x.queue) > 0 && (n == nil || x.queue[0].At.Before(n.queue[0].At)) {
			n = x
		}
	}
	if n == nil || until != nil && n.queue[0].At.After(*until) {
		return false
	}
	m := n.queue[0]
	n.queue = n.queue[1:]
	if peer := p.node(m.Peer); peer != nil && m.Out { // The node may not have heard of its peer's name yet.
		m.Line.To = peer.name
	} else if peer != nil {
		m.Line.From = peer.name
	}
	if m.Out || !p.isTraced(m.Peer, m.At) {
		p.print(m)
	}
	return true
}

// node returns the node with an ID, or nil.
func (p *tracePrinter) node(id transport.VatID) *nodeLines {
	if i := slices.IndexFunc(p.nodes, func(n *nodeLines) bool { return n.id == id }); i >= 0 {
		return p.nodes[i]
	}
	return nil
}

// isTraced reports whether a vat has reported, or will report, what it sent at a time.
func (p *tracePrinter) isTraced(id transport.VatID, at time.Time) bool {
	n := p.node(id)
	return n != nil && (!at.After(n.lostAt) || !n.isGone && !at.Before(n.since))
}

func (p *tracePrinter) print(m control.TracedMessage) {
	from, to, text := oneLine(m.Line.From), oneLine(m.Line.To), oneLine(p.textOf(m))
	if p.isMermaid {
		p.diagram.Participant(from)
		p.diagram.Participant(to)
		p.diagram.Message(from, to, text)
		return
	}
	p.width = max(p.width, len(from), len(to))
	fmt.Fprintf(p.out, "%s  %-*s -> %-*s  %s\n", m.At.Local().Format("15:04:05.000000"), p.width, from, p.width, to, text)
}

// textOf returns the text of a message. A forwarded call has another ID on each link, so the text adds the nonce that ties them together.
func (p *tracePrinter) textOf(m control.TracedMessage) string {
	l := m.Line
	if name := p.methods[control.MethodKey(l)]; name != "" {
		l.Interface, l.Method = "", name
	}
	text := l.Text()
	switch {
	case l.Msg == "thirdPartyAnswer":
		text += fmt.Sprintf(", forwarded by %s (nonce %s)", l.Introducer, l.Nonce)
	case l.Which == "awaitFromThirdParty":
		text += fmt.Sprintf(" %s (nonce %s)", l.Recipient, l.Nonce)
	case m.MoreCaps > 0:
		text += fmt.Sprintf(", and %d more capabilities", m.MoreCaps)
	}
	return text
}

func (p *tracePrinter) noteDropped(n *nodeLines) {
	if n.dropped > 0 {
		p.note("%s dropped %d lines, because this command couldn't keep up", n.name, n.dropped)
		n.dropped, n.toldAt = 0, time.Now()
	}
}

// note writes to standard error, after the lines so far.
func (p *tracePrinter) note(format string, args ...any) {
	_ = p.out.Flush() // The next Flush returns the error, too.
	fmt.Fprintln(p.log, "vatnode:", oneLine(fmt.Sprintf(format, args...)))
}
