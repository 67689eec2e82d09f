package trace

import (
	"fmt"
	"strings"
	"testing"
)

// The normal answer to a marker doesn't read as a failure. The same answer to a program's call, and a marker's real failure, do.
func TestMarkersReadAsMarkers(t *testing.T) {
	const unknown = "no object implements this method"
	for _, tt := range []struct{ iface, method, which, reason, call, answer string }{
		{"0xd28bd23d7b60111a", "1", "exception", unknown, "(marker)", "marker arrived"},
		{"NoOp", "nothing", "exception", "Requested interface not implemented.", "(marker)", "marker arrived"},
		{"vatnet.capnp:NoOp", "1", "canceled", "", "(marker)", "marker no longer needed"},
		{"0xcdca0995e4d2518c", "65534", "exception", unknown, "(marker)", "marker arrived"},
		{"0x1234", "65535", "exception", unknown, "(cycle test)", "no cycle"},
		{"0xd28bd23d7b60111a", "3", "results", "", "(redirect)", "results"},
		{"0xd28bd23d7b60111a", "0", "exception", "carol is lost", "(marker)", "exception: carol is lost"},
		{"CapBla", "bar", "exception", unknown, "bar", "exception: " + unknown},
	} {
		id := new(uint32(7))
		messages := []Message{
			{Line: Line{From: "a", To: "b", Msg: "call", ID: id, Interface: tt.iface, Method: tt.method, Target: &Target{Import: id}}},
			{Line: Line{From: "a", To: "b", Msg: "return", ID: id, Which: "exception", Error: unknown}}, // of b's question 7
			{Line: Line{From: "b", To: "a", Msg: "return", ID: id, Which: tt.which, Error: tt.reason}},
		}
		var text, diagram strings.Builder
		if WriteText(&text, messages) != nil || WriteMermaid(&diagram, nil, messages) != nil {
			t.Fatal("cannot write")
		}
		lines := []any{"call 7 " + tt.call + " on import 7", "return 7: exception: " + unknown, "return 7: " + tt.answer}
		for got, format := range map[string]string{
			text.String():    "     a -> b  %s\n     a -> b  %s\n     b -> a  %s\n",
			diagram.String(): "sequenceDiagram\n    a->>b: %s\n    a->>b: %s\n    b->>a: %s\n",
		} {
			if want := fmt.Sprintf(format, lines...); got != want {
				t.Errorf("got\n%swant\n%s", got, want)
			}
		}
	}
}
