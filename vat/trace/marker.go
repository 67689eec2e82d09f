package trace

import (
	"github.com/vatwork/vatwork/internal/core/builtin"
)

// textsOf returns the text of each message. Unlike Line.text, it knows which call a Return answers, so the normal answer to a marker
// doesn't read as a failure.
func textsOf(messages []Message) []string {
	type question struct {
		link
		id string
	}
	texts, kinds := make([]string, len(messages)), map[question]builtin.Kind{}
	for i, m := range messages {
		switch m.Msg {
		case "call":
			kinds[question{m.link(), number(m.ID)}], _ = builtin.Classify(m.Interface, m.Method)
		case "return":
			asked := question{link{m.To, m.From}, number(m.ID)}
			if outcome := kinds[asked].Outcome(m.Which, m.Error); outcome != "" {
				m.Which = outcome
			}
			delete(kinds, asked)
		}
		texts[i] = m.text()
	}
	return texts
}
