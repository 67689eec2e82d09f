package dashboard

import (
	"fmt"
	"strings"

	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/internal/node/dashboard/handoffs"
	"github.com/vatwork/vatwork/vat/trace"
)

// stepText returns a step's message in the terms of the protocol.
func stepText(s handoffs.Step) string {
	if outcome := kindOf(s.Question).Outcome(s.Which, s.Error); s.Msg == "return" && outcome != "" {
		s.Which = outcome
	}
	return s.Text()
}

// stepWords explains a step in a sentence.
func stepWords(s handoffs.Step) string { return s.From + " " + predicate(s) }

func predicate(s handoffs.Step) string {
	if c := s.Cap("thirdPartyHosted"); c != nil && s.Msg == "call" {
		return fmt.Sprintf("%s, and tells %s that the object is at %s", callWords(s), s.To, c.Vat)
	} else if c != nil {
		return fmt.Sprintf("tells %s that the object is at %s", s.To, c.Vat)
	}
	switch recipient := s.Of.Recipient; {
	case s.Msg == "call":
		return callWords(s)
	case s.Msg == "return":
		return returnWords(s)
	case s.Msg == "provide":
		return fmt.Sprintf("tells %s to provide the object to %s", s.To, s.Recipient)
	case s.Msg == "accept" && s.Embargo != "":
		return fmt.Sprintf("accepts the object from %s, with an embargo on new calls", s.To)
	case s.Msg == "accept":
		return fmt.Sprintf("accepts the object from %s", s.To)
	case s.Msg == "disembargo" && s.From == recipient:
		return fmt.Sprintf("sends the disembargo through %s, behind its earlier calls", s.To)
	case s.Msg == "disembargo":
		return fmt.Sprintf("passes the disembargo on, behind %s's earlier calls", recipient)
	case s.Msg == "thirdPartyAnswer" && s.To == s.Introducer:
		return fmt.Sprintf("will answer %s through %s after all", calledMethod(s.Question), s.To)
	case s.Msg == "thirdPartyAnswer" && len(s.Caps) > 0:
		return fmt.Sprintf("hands the object over, and tells %s that it will answer %s", s.To, calledMethod(s.Question))
	case s.Msg == "thirdPartyAnswer":
		return fmt.Sprintf("tells %s that it will answer %s", s.To, calledMethod(s.Question))
	case s.Msg == "resolve" && s.Which == "exception":
		return "rejects the promise"
	case s.Msg == "resolve":
		return "resolves the promise"
	}
	return "sends a message" // of a later release
}

func callWords(s handoffs.Step) string {
	switch kind, method := kindOf(s.Line), calledMethod(s.Line); {
	case kind == builtin.Marker:
		return "sends a marker behind the earlier calls, to keep their order"
	case kind == builtin.Routing:
		return fmt.Sprintf("asks %s to %s %s", s.To, method, calledMethod(s.Question))
	case s.ResultsTo == "thirdParty":
		return fmt.Sprintf("forwards the call of %s to %s. The result is for %s", method, s.To, s.Recipient)
	case s.IsDirect:
		return fmt.Sprintf("calls %s at %s directly", method, s.To)
	case s.Question.Msg == "call":
		return fmt.Sprintf("calls %s, pipelined on %s", method, calledMethod(s.Question))
	default:
		return "calls " + method
	}
}

func returnWords(s handoffs.Step) string {
	q, hasFailed := s.Question, s.Which == "exception" || s.Error != ""
	isKept := len(q.Nonces) > 0
	switch method := calledMethod(q); {
	case kindOf(q) == builtin.Marker && s.Which == "canceled":
		return "drops the marker, which is no longer needed"
	case kindOf(q) == builtin.Marker && builtin.Marker.Outcome(s.Which, s.Error) != "":
		return "confirms that the calls before the marker have arrived"
	case s.Which == "canceled":
		return fmt.Sprintf("confirms that %s no longer needs an answer", s.To)
	case hasFailed && q.Msg == "accept":
		return "refuses to hand the object over. Calls continue through " + q.Introducer
	case hasFailed && (q.Msg == "provide" || isKept):
		return "refuses"
	case q.Msg == "provide":
		return fmt.Sprintf("confirms that %s has claimed the object", s.Of.Recipient)
	case q.Msg == "accept":
		return fmt.Sprintf("hands the object over. %s now calls %s directly", s.To, s.From)
	case isKept:
		return "keeps the result for " + q.Recipient
	case s.NamesTarget:
		return fmt.Sprintf("tells %s that %s will hand the object over, and answer %s", s.To, s.Recipient, method)
	case s.Which == "awaitFromThirdParty":
		return fmt.Sprintf("tells %s that %s will answer %s", s.To, s.Recipient, method)
	case s.Which == "resultsSentElsewhere" && q.Recipient != "":
		return fmt.Sprintf("confirms that the result of %s goes to %s", method, q.Recipient)
	case hasFailed:
		return fmt.Sprintf("answers %s with an error", method)
	case s.IsDirect:
		return fmt.Sprintf("answers %s directly", method)
	case s.Cap("senderPromise") != nil:
		return "returns a promise"
	default:
		return "answers " + method
	}
}

func kindOf(call trace.Line) builtin.Kind {
	kind, _ := builtin.Classify(call.Interface, call.Method)
	return kind
}

// calledMethod returns the name of the method of a call, which may be zero.
func calledMethod(call trace.Line) string {
	switch kind, label := builtin.Classify(call.Interface, call.Method); {
	case kind == builtin.Marker:
		return "the marker"
	case label != "":
		return label
	case call.Method == "":
		return "a call"
	case strings.HasPrefix(call.Interface, "0x"):
		return "a method"
	}
	return call.Method
}
