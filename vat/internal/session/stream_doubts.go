package session

import (
	"slices"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/streams"
)

// A vat that proxies a two-party peer may lack the schema, as `vatnode run` does. The host then marks the items, but it never sees
// those that this vat refuses, or sends to another host. So a question precedes the first call of each method on a connection. No
// call waits for the answer: until it arrives, the method's calls are recorded in case they are items.

const (
	maxDoubts  = 256  // methods that a two-party peer calls on one reference before the host has said which are streaming; beyond: the call is overloaded
	maxHearsay = 4096 // such answers that a connection remembers; beyond: the host is asked again
)

var errTooManyDoubts = &rpc.Exception{Type: rpc.Overloaded, Reason: "too many different methods were called before their host has answered"}

// A doubt has the calls of one method on a target, until the host has said whether it is streaming.
type doubt struct {
	on       *target
	method   rpc.Method
	calls    *streams.Stream
	question *Response // held; nil if none is open
	askedAt  *Session  // where the question went, or nil
}

// mayReachOtherHost reports whether the calls on t may go to a vat that knows more methods than this one.
func (t *target) mayReachOtherHost() bool {
	switch end := Behind(t, nil).(type) {
	case *graph.Broken:
		return false
	case *Object:
		_, isRelay := end.Host.(StreamHost)
		return isRelay
	default:
		host := HostOf(end)
		return host == nil || !host.isTwoParty
	}
}

// needDoubt returns the doubt about m, or nil if t has too many.
func (t *target) needDoubt(m rpc.Method) *doubt {
	x := t.needStreams()
	if i := slices.IndexFunc(x.doubts, func(d *doubt) bool { return d.method == m }); i >= 0 {
		return x.doubts[i]
	}
	if len(x.doubts) >= maxDoubts {
		return nil
	}
	d := &doubt{on: t, method: m, calls: streams.NewDoubtful()}
	x.doubts = append(x.doubts, d)
	return d
}

// askDoubts sends the questions that have to precede the next call on t. One that went to a former host is asked again, or the
// results of that call would wait for a host that may be silent.
func (t *target) askDoubts() {
	if t.streams == nil || len(t.streams.doubts) == 0 {
		return
	}
	host, _ := HostBeyond(t)
	for _, d := range slices.Clone(t.streams.doubts) {
		if d.question != nil && (d.askedAt == nil || d.askedAt == host) {
			d.askedAt = host
			continue
		}
		d.withdraw()
		question := t.s.vat.NewResponse(nil)
		d.question, d.askedAt = question, host
		d.calls.Ask()
		question.whenReturned(func() { d.answered(question) })
		t.Put(&Call{Method: rpc.AskStreaming, Caller: rpc.AboutMethod(d.method), Results: question, MayLead: true})
	}
}

func (d *doubt) withdraw() {
	if question := d.question; question != nil {
		d.question = nil
		question.Release()
	}
}

func (d *doubt) answered(question *Response) {
	if d.question != question {
		return
	}
	failure, s, x := question.failure, d.on.s, d.on.streams
	d.withdraw()
	if failure != nil && failure.Type != rpc.NotImplemented {
		d.calls.NoAnswer()
		return
	}
	if s.hearsay == nil {
		s.hearsay = map[rpc.Method]bool{}
	}
	if len(s.hearsay) < maxHearsay {
		s.hearsay[d.method] = failure == nil
	}
	x.doubts = slices.DeleteFunc(x.doubts, func(other *doubt) bool { return other == d })
	if d.calls.Answer(failure == nil); failure == nil {
		x.needRecord().Continue(d.calls)
	}
}

// dropDoubts is called when the peer can't call t any more.
func (t *target) dropDoubts() {
	if t.streams == nil {
		return
	}
	doubts := t.streams.doubts
	t.streams.doubts = nil
	for _, d := range doubts {
		d.withdraw()
		d.calls.NoAnswer()
	}
}

// AnswerStreaming answers a call of rpc.AskStreaming that has reached its object.
func (v *Core) AnswerStreaming(c *Call) {
	if m, ok := c.Caller.AskedMethod(); ok && v.cfg.IsStreaming != nil {
		if is, _ := v.cfg.IsStreaming(m); is {
			c.releaseParams()
			c.Results.Return(nil, 0, nil)
			return
		}
	}
	c.Fail(errUnknownMethod)
}
