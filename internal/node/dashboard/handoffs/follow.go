package handoffs

import (
	"cmp"
	"maps"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/internal/node/dashboard/format"
	"github.com/vatwork/vatwork/vat/trace"
)

// A message belongs to the chain of whatever it refers to: its question, its target, its embargo or a nonce. If it refers to several
// chains, they merge. The functions in this file need Log.mu, except for Add.

// A key identifies a question, an export or an embargo.
type key struct {
	from, to string // the asker and the callee, or the exporter and the importer
	id       uint32
	isExport bool
	embargo  string // if it is set, no other field is
}

func questionKey(asker, callee string, id uint32) key { return key{from: asker, to: callee, id: id} }
func exportKey(host, holder string, id uint32) key {
	return key{from: host, to: holder, id: id, isExport: true}
}

// A binding says which chain a key belongs to. Vats reuse IDs, so each message that introduces an ID replaces or deletes its binding.
type binding struct {
	chain *chain
	asked time.Time // when the question was asked, or that which has returned the export

	isPromise bool   // of an export
	msg       string // of a question: its kind
	link      string // of a question or a vine: the handoff that it belongs to, or ""
}

// Add records a message of this vat, if it belongs to a handoff or may lead to one.
func (x *Log) Add(e trace.Event) {
	x.mu.Lock()
	defer x.mu.Unlock()
	l := &e.Line
	l.Embargo = strings.Clone(l.Embargo[:min(len(l.Embargo), maxID)])
	if l.ID == nil && l.Msg != "disembargo" { // It is damaged.
		return
	}
	if l.Msg == "release" {
		x.release(e)
		return
	}
	cause, isRecorded := x.causeOf(*l)
	if !isRecorded {
		x.bind(*l, binding{})
		return
	}
	c := cause.chain.current()
	if c == nil || l.Msg == "call" && len(c.events) == maxSteps { // A promise can get any number of calls.
		c = new(chain)
	}
	if l.Msg != "return" && l.Msg != "resolve" || cause.asked.IsZero() {
		cause.asked = e.At
	}
	link := x.linkNonces(c, e, cause.asked)
	if l.Embargo != "" {
		x.linkEmbargo(c, l.Embargo)
	}
	if owner := x.byLink[cause.link]; l.Msg == "return" && owner != nil && owner.handoff(cause.link) != nil {
		owner.handoff(cause.link).answered(cause.msg, e)
		x.touch(owner)
	}
	if c = c.current(); c != nil {
		x.addEvent(c, e)
	}
	x.bind(*l, binding{chain: c, asked: cause.asked, msg: l.Msg, link: link})
	x.sweep()
}

// release ends an open handoff to this vat if e releases its vine.
func (x *Log) release(e trace.Event) {
	link := x.bindings[exportKey(e.Line.To, x.self, *e.Line.ID)].link
	owner := x.byLink[link]
	if owner == nil {
		return
	}
	if r := owner.handoff(link); r != nil && r.Recipient == x.self && r.Outcome == Open {
		r.Outcome = Released
		x.touch(owner)
	}
}

// causeOf returns the binding of the question or target of l, which may be zero, and whether l can be part of a handoff.
func (x *Log) causeOf(l trace.Line) (cause binding, isRecorded bool) {
	if !x.isFull && (l.Msg == "call" || l.Msg == "return") { // The tap has just changed, and the bindings may be stale.
		return cause, false
	}
	switch l.Msg {
	case "call":
		target := targetOf(l)
		cause = x.bindings[target]
		switch kind, _ := builtin.Classify(l.Interface, l.Method); kind {
		case builtin.Ordinary:
			if target.isExport && !cause.isPromise { // Only the first call on a result continues its chain.
				delete(x.bindings, target)
			}
			return cause, true
		case builtin.Marker, builtin.Routing:
			return cause, cause.chain.current() != nil
		}
		return cause, false
	case "provide", "accept", "thirdPartyAnswer":
		return cause, isValid(l.Nonce)
	case "disembargo":
		return x.bindings[targetOf(l)], l.Context == "accept" && l.Embargo != "" // A valid one names its embargo.
	case "return":
		cause = x.bindings[questionKey(l.To, l.From, *l.ID)]
	case "resolve":
		cause = x.bindings[exportKey(l.From, l.To, *l.ID)]
		if l.Target != nil { // of a result that was withheld
			cause = x.bindings[questionKey(l.To, l.From, *l.ID)]
		}
	}
	return cause, cause.chain.current() != nil || len(contactsIn(l)) > 0
}

func targetOf(l trace.Line) key {
	switch t := l.Target; {
	case t == nil:
		return key{}
	case t.Import != nil:
		return exportKey(l.To, l.From, *t.Import)
	default:
		return questionKey(l.From, l.To, *t.Answer)
	}
}

func isValid(nonce string) bool { return nonce != "" && len(nonce) <= maxID }

// contactsIn returns the first capabilities in l that a third vat hosts.
func contactsIn(l trace.Line) (all []trace.Cap) {
	for _, c := range l.Caps {
		if c.Which == "thirdPartyHosted" && isValid(c.Nonce) && len(all) < maxContacts {
			all = append(all, c)
		}
	}
	return all
}

// linkNonces ties the nonces of a message to c, and opens their handoffs, which have begun at a time. It returns the link of the
// handoff whose outcome the message's Return will tell, or "".
func (x *Log) linkNonces(c *chain, e trace.Event, began time.Time) (link string) {
	l := e.Line
	peer := l.From
	if peer == x.self {
		peer = cmp.Or(l.Introducer, l.Recipient, l.To) // for which this vat sent the message
	}
	tie := func(nonce string) *chain { return x.link(cmp.Or(c.current(), new(chain)), nonce, peer) }
	open := func(nonce string, vats Vats) string {
		owner := tie(nonce)
		r := x.open(owner, nonce, vats, began)
		r.isAccepted = r.isAccepted || l.Msg == "accept" && e.Out
		x.touch(owner)
		return linkOf(nonce)
	}
	for _, contact := range contactsIn(l) {
		open(contact.Nonce, Vats{cmp.Or(contact.Introducer, l.From), l.To, contact.Vat})
	}
	switch {
	case l.Msg == "provide":
		return open(l.Nonce, Vats{l.From, l.Recipient, l.To})
	case l.Msg == "accept":
		return open(l.Nonce, Vats{l.Introducer, l.From, l.To})
	case l.Msg == "call" && len(l.Nonces) > 0: // The host keeps its results, as if they were provided.
		for _, nonce := range l.Nonces[:min(len(l.Nonces), maxContacts)] {
			if isValid(nonce) {
				link = open(nonce, Vats{l.From, l.Recipient, l.To})
			}
		}
	case isValid(l.Nonce): // of a forwarded call, which is a handoff only if its results have a capability
		tie(l.Nonce)
	}
	return link
}

// linkEmbargo merges c with the chain of an embargo's other messages. A Disembargo can come before its Accept.
func (x *Log) linkEmbargo(c *chain, embargo string) {
	if c = c.current(); c == nil {
		return
	}
	switch known := x.bindings[key{embargo: embargo}].chain.current(); {
	case known == nil:
		x.bindings[key{embargo: embargo}] = binding{chain: c}
	case known.quota != nil:
		x.merge(known, c)
	default:
		x.merge(c, known)
	}
}

// answered records what the Return of a Provide, an Accept or a call with kept results says about the handoff.
func (r *report) answered(question string, e trace.Event) {
	switch hasFailed := e.Line.Error != ""; {
	case hasFailed && question == "accept":
		r.Ended, r.Outcome, r.Err = e.At, Indirect, format.Cut(e.Line.Error)
	case hasFailed:
		r.Err = format.Cut(e.Line.Error)
	case question != "call" && e.Line.Which == "canceled":
		if r.Outcome == Open {
			r.Outcome = Released
		}
	case question != "call": // An introducer sees only the Return of its Provide.
		r.Ended, r.Outcome = e.At, Done
	}
}

// bind gives b to the question and the exports that l introduces. If b has no chain, it deletes their bindings.
func (x *Log) bind(l trace.Line, b binding) {
	set := func(k key, b binding, isWanted bool) {
		if isWanted && b.chain != nil {
			x.bindings[k] = b
		} else {
			delete(x.bindings, k)
		}
	}
	if !x.isFull { // The log would miss the reuse of other IDs. A Disembargo can only target a question that is still a Provide.
		if l.Msg == "provide" {
			set(questionKey(l.From, l.To, *l.ID), b, true)
		}
		return
	}
	switch l.Msg {
	case "call", "provide", "accept", "bootstrap":
		set(questionKey(l.From, l.To, *l.ID), b, true)
	case "thirdPartyAnswer": // The callee chooses the ID of the caller's question.
		set(questionKey(l.To, l.From, *l.ID), b, true)
	}
	isResult := l.Msg != "call"
	for _, c := range l.Caps {
		export := binding{chain: b.chain, asked: b.asked, isPromise: c.Which == "senderPromise"}
		switch {
		case c.Vine != nil:
			export.link = linkOf(c.Nonce)
			set(exportKey(l.From, l.To, *c.Vine), export, true)
		case export.isPromise:
			set(exportKey(l.From, l.To, *c.ID), export, isResult)
		case c.Which == "senderHosted":
			set(exportKey(l.From, l.To, *c.ID), export, isResult && b.chain != nil && len(b.chain.links) > 0)
		}
	}
}

// sweep bounds the bindings, and the events of chains that only they refer to. Most bindings are replaced when their ID is reused, so
// it rarely has to forget one that is in use.
func (x *Log) sweep() {
	if x.added < x.sweptAt+maxBindings && len(x.bindings) < 2*maxBindings {
		return
	}
	x.sweptAt = x.added
	events, seen := 0, map[*chain]bool{}
	maps.DeleteFunc(x.bindings, func(_ key, b binding) bool {
		c := b.chain.current()
		if c != nil && c.quota == nil && !seen[c] {
			events, seen[c] = events+len(c.events), true
		}
		return c == nil
	})
	if len(x.bindings) > maxBindings || events > 2*maxBindings {
		x.forgetBindings()
	}
}

// forgetBindings forgets all bindings, so the log will miss the Returns and Releases that end its open handoffs.
func (x *Log) forgetBindings() {
	clear(x.bindings)
	for _, c := range x.chains {
		for _, r := range c.handoffs {
			r.isPartial = true
		}
	}
}
