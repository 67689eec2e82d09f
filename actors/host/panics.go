package host

import (
	"errors"
	"log/slog"
	"runtime"
	"strings"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/syncutil"
)

// ofCapnp begins the names of all functions of go-capnp.
const ofCapnp = "capnproto.org/go/capnp/v3"

// Recovered logs a failure of the program's code, with its file, line and stack. A deferred function calls it, with the result of
// recover, when that code has not returned. The reason is that result, or says that the code has called runtime.Goexit.
//
// If go-capnp has panicked, callErr describes that. Such a panic fails the call but not the actor, because callers can
// cause it with their input: for example, by leaving out a capability to which the method streams.
func Recovered(logger *slog.Logger, recovered any, what string, attrs ...any) (reason any, callErr error) {
	if reason = recovered; reason == nil {
		reason = "runtime.Goexit was called"
	}
	syncutil.CutLong(logger).Error(what+" panicked", append(attrs, syncutil.PanicAttrs(reason)...)...)
	return reason, capnpPanic(reason)
}

// panicError returns the error for the caller of a method that has panicked.
func (h *Host) panicError(reason any) error {
	return errcode.Failed(errcode.Errorf("%s panicked: %v", h.privateName(), errcode.PanicValue(reason)), errcode.Panicked)
}

// RunShutdown calls the Shutdown method of an object. A panic in it is logged.
func RunShutdown(logger *slog.Logger, object string, shutdown func()) {
	hasReturned := false
	defer func() {
		if !hasReturned {
			_, _ = Recovered(logger, recover(), "Shutdown", "object", object)
		}
	}()
	shutdown()
	hasReturned = true
}

// capnpPanic returns the error of a method in which go-capnp has panicked with reason, or nil if the program itself has.
func capnpPanic(reason any) error {
	function := panickedIn()
	name, isOfCapnp := strings.CutPrefix(function, ofCapnp)
	if !isOfCapnp {
		return nil
	}
	name = strings.TrimLeft(name, "./")
	if _, isRuntime := reason.(runtime.Error); isRuntime && strings.HasPrefix(name, "Client.") {
		return errors.New("call on a null capability: the caller may have left it out")
	}
	return errcode.With(errcode.Errorf("%s panicked: %v", name, errcode.PanicValue(reason)), errcode.Panicked)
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

// runShutdown is RunShutdown for an actor. It also tells the actor's vat of the method, and of a panic.
func (h *Host) runShutdown(shutdown func()) {
	q, isOfVat := h.Queue().(vatQueue)
	if !isOfVat {
		RunShutdown(h.supervisor.logger, h.Name(), shutdown)
		return
	}
	hasReturned := false
	defer func() {
		if !hasReturned {
			q.ShutdownPanicked()
		}
	}()
	RunShutdown(h.supervisor.logger, h.Name(), func() {
		q.AsShutdown(shutdown)
		hasReturned = true
	})
}
