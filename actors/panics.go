package actors

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
)

// ofCapnp begins the names of all functions of go-capnp.
const ofCapnp = "capnproto.org/go/capnp/v3"

// CapnpPanic returns the error of a method in which go-capnp has panicked with reason, or nil if the program itself has. Callers can cause
// a panic of go-capnp, for example by leaving out a capability to which the method streams. The deferred function that has recovered
// must call OfCapnp.
func CapnpPanic(reason any) error {
	function := panickedIn()
	name, isOfCapnp := strings.CutPrefix(function, ofCapnp)
	if !isOfCapnp {
		return nil
	}
	name = strings.TrimLeft(name, "./")
	if _, isRuntime := reason.(runtime.Error); isRuntime && strings.HasPrefix(name, "Client.") {
		return errors.New("call on a null capability: the caller may have left it out")
	}
	return fmt.Errorf("%s panicked: %v", name, reason)
}

// panickedIn returns the name of the function that has panicked. For functions of the standard library, it returns their caller.
func panickedIn() string {
	var callers [64]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers[:])])
	hasPanicked := false
	for {
		f, more := frames.Next()
		switch {
		case f.Function == "runtime.gopanic":
			hasPanicked = true
		case hasPanicked && !isOfRuntime(f.Function):
			return f.Function
		case !more:
			return ""
		}
	}
}

// isOfRuntime reports whether a function belongs to the packages in which a nil pointer of go-capnp ends up.
func isOfRuntime(function string) bool {
	for _, p := range []string{"runtime.", "internal/", "sync.", "sync/", ofCapnp + "/util/sync/mutex."} {
		if strings.HasPrefix(function, p) {
			return true
		}
	}
	return false
}
