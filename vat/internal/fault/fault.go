package fault

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"reflect"
	"slices"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

var errNone = errors.New("the program gave no reason")

// ExceptionOf converts err for the core. It drops the method names that go-capnp puts before errors of other vats, but keeps text that
// the program has added. err may be nil: a program can reject a promise with nil, by mistake.
func ExceptionOf(err error) *rpc.Exception {
	if e, ok := err.(*rpc.Exception); ok {
		return e
	}
	err = errcode.Safe(cmp.Or(err, errNone))
	if e, ok := withoutAnnotations(err).(*rpc.Exception); ok {
		return e
	}
	e := &rpc.Exception{Type: typeOf(err), Reason: err.Error(), Trace: TraceOf(err), Details: DetailsOf(err), Cause: err}
	if errors.Is(err, context.DeadlineExceeded) && !slices.Contains(e.Details, rpc.Timeout) { // as in the timeouts of net/http
		e.Details = append(e.Details, rpc.Timeout)
	}
	if errcode.IsAborted(err) && !slices.Contains(e.Details, rpc.Aborted) {
		e.Details = append(e.Details, rpc.Aborted)
	}
	return e
}

// Outcome converts the error with which a call has ended at its object. It has the code NotRun only if the call was refused.
func Outcome(err error, isRefused bool) *rpc.Exception {
	if isRefused {
		return ExceptionOf(err).BeforeRun()
	}
	return ExceptionOf(err).AfterRun()
}

// MarkReturned adds errcode.ReturnedID to err if that is disconnected.
func MarkReturned(err error) error {
	e, mark := *ExceptionOf(err), rpc.Detail{ID: errcode.ReturnedID}
	if e.Type != rpc.Disconnected || slices.Contains(e.Details, mark) {
		return err
	}
	e.Details = append(slices.Clip(e.Details), mark)
	return ErrorOf(&e)
}

// Unsent adds the code NotRun to the error of a call that was never sent, unless that is the error of an earlier call.
func Unsent(err error) error {
	if _, isOfCall := errors.Unwrap(err).(*CallError); isOfCall {
		return err
	}
	return ExceptionOf(err).BeforeRun()
}

// MayHaveRun removes the code NotRun from err, and keeps its text. It returns other errors unchanged.
func MayHaveRun(err error) error {
	if !errors.Is(err, errcode.Code(rpc.NotRun)) {
		return err
	}
	return ErrorOf(ExceptionOf(fmt.Errorf("%w", err)).AfterRun())
}

// PassedOn returns err, which a method has returned, without what describes only the method's own call or reference. If the method has
// waited for a tail call, that was its caller's call, too.
func PassedOn(err error, isOfTail bool) error {
	_, isOfCall := errors.AsType[*rpc.Exception](err)
	_, isOfRuntime := errors.AsType[*exc.Exception](err)
	details := DetailsOf(err)
	if !isOfCall && !isOfRuntime && !slices.Contains(details, rpc.Detail{ID: errcode.CodeID, Data: errcode.Gone}) {
		return err // The method itself has chosen the code, as when it refuses its caller.
	}
	if !slices.ContainsFunc(details, func(d rpc.Detail) bool { return !d.PassesOn(isOfTail) }) {
		return err
	}
	return ErrorOf(ExceptionOf(err).PassedOn(isOfTail))
}

// annotation is the type of the errors in which go-capnp puts a method name before another text.
var annotation = reflect.TypeOf(exc.WrapError("", io.EOF))

func withoutAnnotations(err error) error {
	for {
		e, isException := err.(*exc.Exception)
		_, isOfCall := err.(*CallError)
		if isException && e.Prefix != "" || !isException && !isOfCall && reflect.TypeOf(err) != annotation {
			return err
		}
		err = errors.Unwrap(err)
	}
}

// A CallError says which call has failed. If a method returns the error, its caller sees the name of that method, followed by the text
// of Cause.
type CallError struct {
	Method *capnp.Method
	At     string // the host's name from Connections.PeerOf, or ""
	Cause  *rpc.Exception
}

func (e *CallError) Error() string {
	at := ""
	if e.At != "" {
		at = " at " + e.At
	}
	return fmt.Sprintf("%v%s: %v", e.Method, at, e.Cause)
}

func (e *CallError) Unwrap() error { return e.Cause }

// typeOf returns the type of err, or of an exception that err wraps. exc.TypeOf does not unwrap err.
func typeOf(err error) rpc.ExceptionType {
	if e, ok := errors.AsType[*rpc.Exception](err); ok {
		return e.Type
	}
	if e, ok := errors.AsType[*exc.Exception](err); ok {
		return rpc.ExceptionType(e.Type)
	}
	return rpc.Failed
}

// ErrorOf converts err for local code, so that package exc knows its type. The text comes from the vat where the error arose.
func ErrorOf(err error) error {
	e := ExceptionOf(err)
	return &exc.Exception{Type: exc.Type(e.Type), Cause: e}
}

// TraceOf returns the trace that an error was made with, or "".
func TraceOf(err error) string {
	if e, ok := errors.AsType[*rpc.Exception](err); ok && e.Trace != "" {
		return e.Trace
	}
	var t interface{ Trace() string }
	if errors.As(err, &t) {
		return t.Trace()
	}
	return ""
}

// DetailsOf returns the details of err, and of all errors that it wraps.
func DetailsOf(err error) []rpc.Detail {
	if e, ok := err.(*rpc.Exception); ok && e.Details != nil {
		return e.Details // They include the details of its cause.
	}
	var all []rpc.Detail
	if d, ok := rpc.DetailOf(err); ok {
		all = []rpc.Detail{d}
	}
	switch x := err.(type) {
	case interface{ Unwrap() error }:
		all = append(all, DetailsOf(x.Unwrap())...)
	case interface{ Unwrap() []error }:
		for _, err := range x.Unwrap() {
			all = append(all, DetailsOf(err)...)
		}
	}
	return all
}

// CallerError returns the error of a call whose caller's context has ended. It wraps the error of the context and its cause, and has the
// type of the cause. A cause that is disconnected, such as a shutdown, is not the choice of the caller, so the text does not blame it.
func CallerError(ctx context.Context) error {
	return contextError(ctx.Err(), cmp.Or(context.Cause(ctx), ctx.Err()))
}

// CauseError is like CallerError, for a context that has ended with cause.
func CauseError(cause error) error {
	if cause == context.DeadlineExceeded {
		return contextError(cause, cause)
	}
	return contextError(context.Canceled, cause)
}

func contextError(err, cause error) error {
	cause = MayHaveRun(errcode.Safe(cause)) // In an errgroup, the cause is the error of another call.
	if err != nil && !errors.Is(cause, err) {
		cause = fmt.Errorf("%w (%w)", cause, err)
	}
	if typeOf(cause) == rpc.Disconnected {
		return &exc.Exception{Type: exc.Disconnected, Cause: cause}
	}
	what := "call canceled by its caller"
	if err == context.DeadlineExceeded { // A method may return the error to a caller that has canceled nothing.
		what = "call timed out"
	}
	return &exc.Exception{Type: exc.Type(typeOf(cause)), Cause: fmt.Errorf("%s: %w", what, cause)}
}

// OfCall returns the error of a call of m at a host, which is "" for this vat.
func OfCall(m *capnp.Method, host string, err error) error {
	e := &CallError{Method: m, Cause: ExceptionOf(err)}
	e.At = cmp.Or(e.Cause.Place(), host)
	return &exc.Exception{Type: exc.Type(e.Cause.Type), Cause: e}
}

// ExplainWait adds why, which may be nil, to the error of a call that was given up.
func ExplainWait(err, why error) error {
	if why != nil && exc.TypeOf(err) != exc.Disconnected {
		return &exc.Exception{Type: exc.TypeOf(err), Cause: errcode.Errorf("%w (calls wait now: %v)", errors.Unwrap(err), why)}
	}
	return err
}

// IsFrom reports whether err, the error of a call, stands for the error that its method has returned. errors.Is alone misses
// errors that aren't comparable, and those whose annotations ExceptionOf has dropped.
func IsFrom(err, ofMethod error) bool {
	return errors.Is(err, ofMethod) || ExceptionOf(err).Reason == ExceptionOf(ofMethod).Reason
}
