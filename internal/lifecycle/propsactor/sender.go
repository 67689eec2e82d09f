package propsactor

import (
	"hash/maphash"
	"path"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"
	"unsafe"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/internal/syncutil/pool"
)

// This file decides which messages are work, whose loss a stop reports. protoactor's messages have no context, and a tick looks like
// any other message, so only the sender's goroutine can tell.

// receiving has the member whose message each goroutine handles.
var receiving pool.Local[Member]

// Receiving returns the member whose message the calling goroutine handles, or nil.
func Receiving() *Member { return receiving.Of(pool.CurrentGoroutine()) }

// IsOfProgram reports whether msg is a message of the program that it expects to arrive, and no notice of protoactor.
func IsOfProgram(msg any) bool {
	switch actor.UnwrapEnvelopeMessage(msg).(type) {
	case actor.SystemMessage, actor.AutoReceiveMessage, actor.MailboxMessage, actor.IgnoreDeadLetterLogging,
		*actor.ReceiveTimeout, *actor.DeadLetterResponse, *actor.DeadLetterEvent:
		return false
	}
	return true
}

// isWork reports whether msg, which the calling goroutine sends to m, is work. A scheduler's messages never are. Once the actor has
// been poisoned, neither are those of other goroutines, such as tickers and remote's readers: the stop doesn't wait for them.
func (m *Member) isWork(msg any) bool {
	a, sender := m.actor, Receiving()
	switch {
	case !IsOfProgram(msg):
		return false
	case sender != nil:
		return !sender.isRelaying(msg)
	case a.isPoisoned.Load():
		return isInActor() || a.cfg.Members.IsCallerAwaited()
	}
	return !isTick(msg)
}

// A sendSite is a type of message, and how deep in which stack it is sent. A goroutine that sends in a loop stays at one site.
type sendSite struct {
	stack   uintptr
	message reflect.Type
}

// workSites has the hashes of recent sites that are no scheduler's, because a look at the stack takes ten times as long as a send.
// Ticks are never remembered. So a collision, or a stack that a timer has inherited, can only make a tick count as work.
var (
	workSites [1024]atomic.Uint64
	siteSeed  = maphash.MakeSeed()
)

// isTick reports whether msg, which the calling goroutine sends, comes from a scheduler.
func isTick(msg any) bool {
	var local byte
	site := maphash.Comparable(siteSeed, sendSite{uintptr(unsafe.Pointer(&local)), reflect.TypeOf(actor.UnwrapEnvelopeMessage(msg))})
	known := &workSites[site%uint64(len(workSites))]
	if known.Load() == site {
		return false
	}
	if isInScheduler() {
		return true
	}
	known.Store(site)
	return false
}

// isRelaying reports whether m handles a message that is no work, such as a tick, and msg only passes that on. After Stopping, any
// message does: a parent receives ticks until its children have stopped, and those must not make new work. It runs on m's goroutine.
func (m *Member) isRelaying(msg any) bool {
	if !m.isBusy.Load() {
		return false
	}
	msg, current := actor.UnwrapEnvelopeMessage(msg), m.context.Message()
	isSame := reflect.TypeOf(msg) == reflect.TypeOf(current) && reflect.ValueOf(msg).Comparable() && msg == current
	return (isSame || m.hasSeenStopping.Load()) && !m.mailbox.isCurrentWork()
}

// isInScheduler reports whether the calling goroutine is a timer of protoactor's package scheduler. It goes by the file of the goroutine's
// first function, because inlining changes the names of closures.
func isInScheduler() bool {
	var callers [32]uintptr
	n := runtime.Callers(5, callers[:]) // It begins with the caller of Member.SendUserMessage.
	if n < 2 || n == len(callers) {
		return false
	}
	pc := callers[n-2] - 1 // The last one is runtime.goexit.
	file, _ := runtime.FuncForPC(pc).FileLine(pc)
	dir, _ := path.Split(file)
	return strings.HasSuffix(dir, "/scheduler/") && strings.Contains(dir, "protoactor-go")
}

// isInActor reports whether the calling goroutine runs any protoactor actor. Unlike Receiving, it finds the continuations of
// ReenterAfter, the program's middleware, and actors outside the vat's tree.
func isInActor() bool {
	return isCalledBy(func(function string) bool {
		return strings.HasPrefix(function, "github.com/asynkron/protoactor-go/actor.(*actorContext).Invoke")
	})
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
