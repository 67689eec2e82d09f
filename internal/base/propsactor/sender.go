package propsactor

import (
	"runtime"
	"strings"
	"sync/atomic"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/internal/base/goroutine"
)

// A kind says whether a stop reports the loss of a message.
type kind uint8

const (
	notice kind = iota // see IsOfProgram
	tick               // of a repeating timer of protoactor's package scheduler, or forwarded from there
	job                // any other message; only these are reported
)

// receiving has the member whose message each goroutine handles.
var receiving goroutine.Local[Member]

// Receiving returns the member whose message the calling goroutine handles, or nil.
func Receiving() *Member { return receiving.Of(goroutine.Current()) }

// IsOfProgram reports whether msg is a message of the program that it expects to arrive, and no notice of protoactor.
func IsOfProgram(msg any) bool {
	switch actor.UnwrapEnvelopeMessage(msg).(type) {
	case actor.SystemMessage, actor.AutoReceiveMessage, actor.MailboxMessage, actor.IgnoreDeadLetterLogging,
		*actor.ReceiveTimeout, *actor.DeadLetterResponse, *actor.DeadLetterEvent:
		return false
	}
	return true
}

// kindOf classifies msg, which the calling goroutine sends. protoactor's messages have no context, and a tick looks like any other
// message, so only the sender's goroutine can tell.
func kindOf(msg any) kind {
	if !IsOfProgram(msg) {
		return notice
	}
	if sender := Receiving(); sender == nil && isTick() || sender != nil && sender.isForwardingTick(msg) {
		return tick
	}
	return job
}

// isForwardingTick reports whether msg is the tick that m is handling. It runs on m's goroutine.
func (m *Member) isForwardingTick(msg any) bool {
	return m.mailbox.current == tick && tickKey(actor.UnwrapEnvelopeMessage(msg)) == tickKey(m.context.Message())
}

// jobSenders has the IDs of recent goroutines that are no repeating timers, because a look at the stack takes ten times as long as a send.
var jobSenders [1024]atomic.Uint64

// isTick reports whether the calling goroutine is a repeating timer.
func isTick() bool {
	_, id := goroutine.Current().Identity()
	known := &jobSenders[id%uint64(len(jobSenders))]
	if id != 0 && known.Load() == id {
		return false
	}
	if isInRepeatingTimer() {
		return true
	}
	known.Store(id)
	return false
}

// isInRepeatingTimer reports whether the calling goroutine's first function is the closure in the scheduler's startTimer. It takes the
// package from the file, because inlining changes the prefix of a closure's name.
func isInRepeatingTimer() bool {
	var callers [32]uintptr
	n := runtime.Callers(5, callers[:]) // It begins with the caller of Member.SendUserMessage.
	if n < 2 || n == len(callers) {
		return false
	}
	pc := callers[n-2] - 1 // The last one is runtime.goexit.
	first := runtime.FuncForPC(pc)
	file, _ := first.FileLine(pc)
	return strings.Contains(first.Name(), ".startTimer.") && strings.Contains(file, "protoactor-go")
}

// isCalledBy reports whether one of the closest functions on the stack matches.
func isCalledBy(matches func(function string) bool) bool {
	var callers [128]uintptr
	frames := runtime.CallersFrames(callers[:runtime.Callers(2, callers[:])])
	for {
		frame, more := frames.Next()
		if isMatch := matches(frame.Function); isMatch || !more {
			return isMatch
		}
	}
}
