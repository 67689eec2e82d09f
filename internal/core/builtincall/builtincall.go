package builtincall

import "strings"

// A Kind says what a call is for.
type Kind uint8

const (
	Ordinary     Kind = iota // a method that an object implements
	Marker                   // follows earlier calls to keep their order. No object has it, so "unimplemented" is its normal answer.
	CycleTest                // looks for a cycle of promises, and is answered like a Marker
	Routing                  // redirects or tracks an earlier call
	Housekeeping             // watches, describes or probes an object or a vat
)

// Interfaces by ID.
const (
	noOp      = "0xd28bd23d7b60111a"
	watcher   = "0xcdca0995e4d2518c"
	left      = "0xd3b1f6c2a87e4951"
	watched   = "0xc1f1c2d7710435a7"
	serving   = "0xbc30cf988c808d3f"
	described = "0xc74711bead296352"
	deadlocks = "0x9f44874cd8886dad"
)

// Classify returns the kind of a call, and a label if the method's own name or number would say nothing to a reader.
func Classify(iface, method string) (_ Kind, label string) {
	name := iface[strings.LastIndexByte(iface, ':')+1:]
	switch {
	case iface == noOp || name == "NoOp":
		return classifyNoOp(method)
	case (iface == watcher || name == "Watcher") && (method == "65534" || method == "65535"): // of reconnecting references
		return Marker, "marker"
	case (iface == watcher || name == "Watcher") && method == "65533":
		return Housekeeping, "withdraw"
	case method == "65535": // Each test has a random interface.
		return CycleTest, "cycle test"
	case iface == left, iface == watched, iface == serving, iface == described, iface == deadlocks:
		return Housekeeping, ""
	}
	return Ordinary, ""
}

func classifyNoOp(method string) (_ Kind, label string) {
	switch method {
	case "0", "nothing", "1", "arrival":
		return Marker, "marker"
	case "2", "drainStatus":
		return Housekeeping, "drain status"
	case "3", "redirect":
		return Routing, "redirect"
	case "4", "track":
		return Routing, "track"
	case "5", "trackAndCancel":
		return Routing, "track and cancel"
	}
	return Ordinary, ""
}

// Outcome describes the Return of a Marker or a CycleTest, given its union member and the reason of its exception. It returns ""
// for other kinds of calls, and if the call has really failed, for example because a connection was lost.
func (k Kind) Outcome(which, reason string) string {
	// A trace doesn't have the type of an exception, and each implementation of the protocol words this one differently.
	isDelivered := which == "results" || which == "exception" && strings.Contains(strings.ToLower(reason), "implement")
	switch {
	case k == Marker && isDelivered:
		return "marker arrived"
	case k == Marker && which == "canceled":
		return "marker no longer needed"
	case k == CycleTest && isDelivered:
		return "no cycle"
	}
	return ""
}
