package handoffs

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/node/dashboard/format"
	"github.com/vatwork/vatwork/vat/trace"
)

// An entryID identifies an entry in the tables of two vats: a question of one of them, or an export.
type entryID struct {
	from, to string
	id       uint32
}

// A question is a call, Provide or Accept that has not returned. It may lead to a handoff, or be part of one.
type question struct {
	trace.Event
	nonce string // of the handoff that it is part of, or ""
}

// An ownRecord is the record of this vat about a handoff, with what identifies further messages.
type ownRecord struct {
	record
	version   uint64    // of the latest change
	peer      string    // the peer that first mentioned the handoff
	quota     *quota    // that counts it; nil once it is evicted
	embargo   string    // of the Accept
	targets   []entryID // the promises and vines that stand for the object at the recipient: Disembargoes target them
	isPartial bool      // it began while the log got only RareMessages
}

// Add records a message of this vat, if it belongs to a handoff or may lead to one. Each kind of message has a function below, which finds
// the handoffs that it belongs to. These need x.mu.
func (x *Log) Add(e trace.Event) {
	x.mu.Lock()
	defer x.mu.Unlock()
	l := &e.Line
	l.Embargo = strings.Clone(l.Embargo[:min(len(l.Embargo), maxID)])
	if l.ID == nil && l.Msg != "disembargo" { // It is damaged.
		return
	}
	switch l.Msg {
	case "provide":
		x.addQuestion(e, x.addTo(l.Nonce, Vats{l.From, l.Recipient, l.To}, e))
	case "accept":
		x.accept(e)
	case "disembargo":
		if l.Context == "accept" && l.Embargo != "" { // A valid one names its embargo.
			x.disembargo(e)
		}
	case "call":
		x.call(e)
	case "return":
		x.returned(e)
	case "resolve":
		x.introduce(e, x.promises[entryID{l.From, l.To, *l.ID}])
	}
}

func (x *Log) accept(e trace.Event) {
	l := e.Line
	r := x.addTo(l.Nonce, Vats{l.Introducer, l.From, l.To}, e)
	x.addQuestion(e, r)
	if r == nil {
		return
	}
	if early, isKnown := x.early[l.Embargo]; isKnown {
		delete(x.early, l.Embargo)
		x.addEvent(r, early)
	}
	r.embargo = cmp.Or(r.embargo, l.Embargo) // Only the first one counts, because a peer can send any number of them.
}

// disembargo records a Disembargo for an Accept. The first one to the introducer says which embargo belongs to which promise.
func (x *Log) disembargo(e trace.Event) {
	l := e.Line
	r := x.latest(func(r *ownRecord) bool { return r.embargo == l.Embargo })
	if r == nil && l.Target != nil && l.Target.Import != nil {
		target := entryID{l.To, l.From, *l.Target.Import}
		if r = x.latest(func(r *ownRecord) bool { return slices.Contains(r.targets, target) }); r != nil {
			r.embargo = cmp.Or(r.embargo, l.Embargo)
		}
	}
	if r != nil {
		x.addEvent(r, e)
		return
	}
	if len(x.early) >= MaxOwn {
		clear(x.early)
	}
	x.early[l.Embargo] = trimmed(e, "")
}

func (x *Log) call(e trace.Event) {
	l := e.Line
	if l.ResultsTo == "thirdParty" && len(l.Nonces) > 0 {
		for _, nonce := range l.Nonces[:min(len(l.Nonces), maxKept)] {
			x.addQuestion(e, x.addTo(nonce, Vats{l.From, l.Recipient, l.To}, e))
		}
		return
	}
	if l.Target != nil && l.Target.Answer != nil {
		q := x.questions[entryID{l.From, l.To, *l.Target.Answer}]
		if r := x.byNonce[q.nonce]; r != nil && q.Line.Msg == "accept" {
			x.addEvent(r, e)
			x.addQuestion(e, r)
			return
		}
	}
	x.addQuestion(e, nil)
	x.introduce(e, nil)
}

func (x *Log) returned(e trace.Event) {
	l := e.Line
	id := entryID{l.To, l.From, *l.ID}
	q, isKnown := x.questions[id]
	delete(x.questions, id)
	switch r := x.byNonce[q.nonce]; {
	case !isKnown:
		x.introduce(e, nil)
	case q.nonce == "":
		x.introduce(e, []trace.Event{q.Event})
		x.addPromises(q.Event, e)
	case r != nil: // Otherwise there were too many others.
		x.addEvent(r, e)
		r.answered(q.Line, e)
		x.recount(r)
	}
}

// answered records what the Return of a question says about the handoff.
func (r *ownRecord) answered(asked trace.Line, e trace.Event) {
	hasFailed, isAccept, isProvide := e.Line.Error != "", asked.Msg == "accept", asked.Msg == "provide"
	switch {
	case hasFailed && isAccept:
		r.Ended, r.Outcome, r.Err = e.At, Indirect, format.Cut(e.Line.Error)
	case hasFailed && (isProvide || asked.ResultsTo == "thirdParty"):
		r.Err = format.Cut(e.Line.Error)
	case isAccept, isProvide: // An introducer sees only the Return of its Provide.
		r.Ended, r.Outcome = e.At, Done
	}
}

// introduce records that a message tells its receiver where objects are. before has the messages that led to it.
func (x *Log) introduce(e trace.Event, before []trace.Event) {
	l, n := e.Line, 0
	for _, c := range l.Caps {
		if c.Which != "thirdPartyHosted" || n == maxKept {
			continue
		}
		n++
		r := x.addTo(c.Nonce, Vats{cmp.Or(c.Introducer, l.From), l.To, c.Vat}, e)
		if r == nil {
			continue
		}
		r.prepend(before)
		x.recount(r)
		r.targets = append(r.targets, entryID{l.From, l.To, *c.Vine})
		if l.Msg == "resolve" {
			r.targets = append(r.targets, entryID{l.From, l.To, *l.ID})
		}
		r.targets = r.targets[:min(len(r.targets), maxKept)]
	}
}

// prepend adds the messages that led to the handoff, as far as it lacks them.
func (r *ownRecord) prepend(before []trace.Event) {
	for i, b := range before {
		isSame := func(e trace.Event) bool { return e.At.Equal(b.At) && e.Line.Msg == b.Line.Msg }
		if len(r.Events) < maxSteps && !slices.ContainsFunc(r.Events, isSame) {
			r.Events = slices.Insert(r.Events, min(i, len(r.Events)), b)
			r.Began = r.Events[0].At
		}
	}
}

// addQuestion keeps a question until its Return. r is the handoff that it is part of, or nil.
func (x *Log) addQuestion(e trace.Event, r *ownRecord) {
	if !x.isFull || len(x.questions) >= maxQuestions {
		return
	}
	q := question{Event: trimmed(e, "")}
	if r != nil {
		q.nonce = r.Nonce
	}
	x.questions[entryID{e.Line.From, e.Line.To, *e.Line.ID}] = q
}

// addPromises keeps the promises in the results of a question, because a handoff may follow.
func (x *Log) addPromises(question, results trace.Event) {
	for _, c := range results.Line.Caps {
		if c.Which == "senderPromise" {
			if len(x.promises) >= maxQuestions {
				clear(x.promises)
			}
			x.promises[entryID{results.Line.From, results.Line.To, *c.ID}] = []trace.Event{question, trimmed(results, "")}
		}
	}
}

// latest returns the latest record for which is returns true, or nil.
func (x *Log) latest(is func(*ownRecord) bool) *ownRecord {
	for _, r := range slices.Backward(x.records) {
		if is(r) {
			return r
		}
	}
	return nil
}

// open returns the record with a nonce, and begins one if the nonce is new. peer is the one that mentioned it. It returns nil if the nonce is
// invalid.
func (x *Log) open(nonce, peer string, now time.Time) *ownRecord {
	if nonce == "" || len(nonce) > maxID {
		return nil
	}
	r := x.byNonce[nonce]
	if r == nil {
		r, x.spare = x.spare, nil
		if r == nil {
			r = new(ownRecord)
		}
		*r = ownRecord{record: record{Nonce: nonce, Began: now, Outcome: Open, teller: x.self}, peer: peer, isPartial: !x.isFull}
		x.keep(r)
	}
	x.version++
	r.version = x.version // The caller changes it.
	return r
}

// addTo adds a message to the handoff with a nonce, and records who its vats are. It returns nil if the nonce is invalid.
func (x *Log) addTo(nonce string, vats Vats, e trace.Event) *ownRecord {
	peer := e.Line.From
	if peer == x.self {
		peer = cmp.Or(e.Line.Introducer, e.Line.Recipient, e.Line.To) // for which this vat sent the message
	}
	r := x.open(nonce, peer, e.At)
	if r != nil {
		r.Vats = vats
		x.addEvent(r, e)
	}
	return r
}

func (x *Log) addEvent(r *ownRecord, e trace.Event) {
	if len(r.Events) < maxSteps {
		r.Events = append(r.Events, trimmed(e, r.Nonce))
	}
	x.version++
	r.version = x.version
}
