package actors

import (
	"capnproto.org/go/capnp/v3"
	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/internal/base/syncutil"
)

// An Answer is the first result of a generated client method. Struct waits for the results of the call.
type Answer[R any] interface {
	Struct() (R, error)
}

// PipeTo sends the results of a call to an actor as a message, so that the actor can call a capability without
// blocking its mailbox. PipeTo takes ownership of answer and release, which the call has returned. It does not wait:
//
//	answer, release := greeter.Greet(ctx, params)
//	actors.PipeTo(ctx.ActorSystem(), ctx.Self(), answer, release, func(r Greeter_greet_Results, err error) any { ... })
//
// message turns the results or the error into the message. If it returns nil, nothing is sent. It runs once, on another
// goroutine, so it must not use the actor's state. The results are valid until it returns, so it has to copy them, and
// to call AddRef for capabilities.
//
// Messages arrive in the order in which the calls finish. Messages to an actor that has stopped are lost, and
// capabilities in them are never released. So cancel the context of the calls when the actor stops, which also stops
// PipeTo's goroutines.
func PipeTo[R any](system *actor.ActorSystem, to *actor.PID, answer Answer[R], release capnp.ReleaseFunc, message func(R, error) any) {
	if message == nil {
		panic("actors: PipeTo: message is nil")
	}
	go func() {
		defer syncutil.LogPanic(system.Logger(), "the function of PipeTo")
		defer release()
		if msg := message(answer.Struct()); msg != nil {
			system.Root.Send(to, msg)
		}
	}()
}
