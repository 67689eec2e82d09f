package builtin

import (
	"strconv"
	"strings"
)

// A Kind says what a call is for, to the tools that display messages.
type Kind uint8

const (
	Ordinary     Kind = iota // a method that an object implements
	Marker                   // follows earlier calls to keep their order. No object has it, so "unimplemented" is its normal answer.
	CycleTest                // looks for a cycle of promises, and is answered like a Marker
	Routing                  // redirects or tracks an earlier call
	Housekeeping             // watches, describes or probes an object or a vat
)

// Classify returns the kind of a call, and a label if the method's own name or number would say nothing to a reader. It takes
// interfaces and methods as a trace.Line has them: by name if the schema is known, and otherwise by number.
func Classify(iface, method string) (_ Kind, label string) {
	id, _ := strconv.ParseUint(iface, 0, 64)
	ordinal, err := strconv.ParseUint(method, 10, 16)
	name := iface[strings.LastIndexByte(iface, ':')+1:]
	for _, r := range table {
		ifaceName, methodName, _ := strings.Cut(r.name, ".")
		isOfInterface := id == r.iface || r.label != "" && name == ifaceName // Programs use names such as Serving, too.
		if isOfInterface && (method == methodName || err == nil && uint16(ordinal) == r.ordinal) {
			return r.kind, r.label
		}
	}
	if err == nil && ordinal == CycleOrdinal {
		return cycleTest.kind, cycleTest.label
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
