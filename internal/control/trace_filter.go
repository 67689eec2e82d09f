package control

import (
	"slices"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/control/benchmark"
	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/trace"
)

// A traceFilter tells the messages of a node's program from the runtime's own. Only a Call says which it is, so the filter remembers
// the questions and exports that the program uses. It leaves out the Returns of calls that were made before it existed.
type traceFilter struct {
	isInternal func(capnp.Method) bool

	questions memory[entry, builtin.Kind] // of the program. IDs are reused, so each new question replaces or deletes its entry.
	exports   memory[entry, struct{}]     // of the program; likewise
	internal  memory[string, struct{}]    // the nonces of the runtime's forwarded calls
}

// An entry identifies a question or an export in the session with a peer.
type entry struct {
	peer    transport.VatID
	isLocal bool // this vat has asked the question, or has the export
	id      uint32
}

// benchmarkLoad has the interfaces with which vatnode bench stands in for a program. Without their calls, a trace would show its
// handoffs in part.
var benchmarkLoad = []uint64{benchmark.BrokerMethods(nil, nil)[0].InterfaceID, benchmark.TargetMethods(nil, nil)[0].InterfaceID}

// admit reports whether m belongs to the program. It must see all messages in order. In the normal answer to a marker, it replaces the
// exception.
func (f *traceFilter) admit(m *TracedMessage) (isShown bool) {
	l := &m.Line
	if l.ID == nil && l.Msg == "disembargo" {
		return l.Context == "accept" || f.hasTarget(m)
	} else if l.ID == nil {
		return !m.Peer.IsTwoParty() || l.Msg != "abort" // Each command ends with an Abort.
	}
	senders, receivers := entry{m.Peer, m.Out, *l.ID}, entry{m.Peer, !m.Out, *l.ID}
	switch l.Msg {
	case "call":
		isShown = f.admitCall(m, senders)
	case "bootstrap":
		f.questions.set(senders, builtin.Ordinary, false)
	case "provide", "accept":
		isShown = true
		f.questions.set(senders, builtin.Ordinary, true)
	case "thirdPartyAnswer": // The callee chooses the ID of the caller's question.
		isShown = !f.internal.has(l.Nonce)
		f.questions.set(receivers, builtin.Ordinary, isShown)
	case "return":
		var kind builtin.Kind
		kind, isShown = f.questions.get(receivers)
		if outcome := kind.Outcome(l.Which, l.Error); outcome != "" {
			l.Which, l.Error = outcome, ""
		}
	case "finish":
		isShown = f.questions.has(senders)
	case "resolve":
		isShown = l.Target == nil && f.exports.has(senders) || l.Target != nil && f.questions.has(receivers)
	case "release":
		isShown = f.exports.has(receivers)
	default:
		isShown = true
	}
	if l.Nonce != "" && !isShown {
		f.internal.set(l.Nonce, struct{}{}, true)
	}
	for _, c := range l.Caps {
		if id := exportIn(c); id != nil {
			f.exports.set(entry{m.Peer, m.Out, *id}, struct{}{}, isShown)
		}
	}
	return isShown
}

func (f *traceFilter) admitCall(m *TracedMessage, question entry) (isShown bool) {
	kind, _ := builtin.Classify(m.Line.Interface, m.Line.Method)
	switch kind {
	case builtin.Marker, builtin.Routing:
		isShown = f.hasTarget(m)
	case builtin.Ordinary:
		isShown = !f.isInternal(m.method) && !m.isEmptyBatch || slices.Contains(benchmarkLoad, m.method.InterfaceID)
	}
	f.questions.set(question, kind, isShown)
	if t := m.Line.Target; isShown && t != nil && t.Import != nil {
		f.exports.set(entry{m.Peer, !m.Out, *t.Import}, struct{}{}, true)
	}
	return isShown
}

// hasTarget reports whether the program uses the target of m.
func (f *traceFilter) hasTarget(m *TracedMessage) bool {
	switch t := m.Line.Target; {
	case t == nil:
		return false
	case t.Import != nil:
		return f.exports.has(entry{m.Peer, !m.Out, *t.Import})
	default:
		return f.questions.has(entry{m.Peer, m.Out, *t.Answer})
	}
}

// exportIn returns the sender's export that c names, or nil.
func exportIn(c trace.Cap) *uint32 {
	if c.Which == "senderHosted" || c.Which == "senderPromise" {
		return c.ID
	}
	return c.Vine
}

// A memory is a map that forgets old entries. It has at least the latest maxRemembered ones, and at most twice as many. The zero
// value is empty.
type memory[K comparable, V any] struct{ recent, older map[K]V }

const maxRemembered = 1 << 16

// set stores an entry, or deletes it unless isPresent is set.
func (m *memory[K, V]) set(key K, value V, isPresent bool) {
	delete(m.older, key)
	if !isPresent {
		delete(m.recent, key)
		return
	}
	if m.recent == nil || len(m.recent) == maxRemembered {
		m.recent, m.older = map[K]V{}, m.recent
	}
	m.recent[key] = value
}

func (m *memory[K, V]) get(key K) (value V, ok bool) {
	if value, ok = m.recent[key]; !ok {
		value, ok = m.older[key]
	}
	return value, ok
}

func (m *memory[K, V]) has(key K) bool {
	_, ok := m.get(key)
	return ok
}
