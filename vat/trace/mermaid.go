package trace

import (
	"fmt"
	"io"
	"strings"
)

// WriteMermaid writes messages as a Mermaid sequence diagram, with the participants in the given order.
func WriteMermaid(w io.Writer, participants []string, messages []Message) error {
	var b strings.Builder
	b.WriteString("sequenceDiagram\n")
	for _, p := range participants {
		fmt.Fprintf(&b, "    participant %s\n", mermaidText(p))
	}
	texts := textsOf(messages)
	for i, m := range messages {
		row := ""
		if m.Row > 0 {
			row = fmt.Sprintf("[%d] ", m.Row)
		}
		fmt.Fprintf(&b, "    %s->>%s: %s%s\n", mermaidText(m.From), mermaidText(m.To), row, mermaidText(texts[i]))
	}
	_, err := io.WriteString(w, b.String())
	return err
}

// mermaidText escapes the characters that end a statement or begin an entity in Mermaid.
func mermaidText(s string) string {
	return strings.NewReplacer("#", "#35;", ";", "#59;").Replace(oneLine(s))
}
