package host

import (
	"context"
	"log/slog"
	"runtime/debug"
	"slices"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/eventstream"

	"github.com/vatwork/vatwork/internal/base/syncutil"
)

// NewSystem makes an actor system that logs to logger. It takes about 4 ms, so make one for
// each vat, and not for each object. Stop it with [actor.ActorSystem.Shutdown] once its actors have
// stopped.
func NewSystem(logger *slog.Logger) *actor.ActorSystem {
	system := actor.NewActorSystem(actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger {
		return slog.New(systemLog{logger.Handler()})
	}))
	// protoactor's own subscribers also log the runtime's dead letters, which are normal, and count them on a goroutine that outlives
	// the system. The vat logs those of the program.
	system.EventStream = eventstream.NewEventStream()
	system.EventStream.Subscribe(func(event any) {
		if letter, ok := event.(*actor.DeadLetterEvent); ok {
			answerDeadLetter(system, letter)
		}
	})
	// protoactor keeps the actors of a system in 1,024 concurrent maps with 32 parts each: 66,000 objects, which take 3 MB for each
	// vat, and which every garbage collection has to visit. One map is enough, and safe: GetBucket chooses the map of an actor by a hash modulo
	// the number of maps. Only the processes that NewActorSystem has added have to be added again.
	registry := system.ProcessRegistry
	registry.LocalPIDs.LocalPIDs = slices.Clone(registry.LocalPIDs.LocalPIDs[:1])
	registry.Add(system.DeadLetter, "deadletter")
	registry.Add(actor.NewEventStreamProcess(system), "eventstream")
	return system
}

// answerDeadLetter tells a sender or a watcher that the actor doesn't exist.
func answerDeadLetter(system *actor.ActorSystem, letter *actor.DeadLetterEvent) {
	if letter.Sender != nil {
		system.Root.Send(letter.Sender, &actor.DeadLetterResponse{Target: letter.PID})
	}
	if watch, ok := letter.Message.(*actor.Watch); ok {
		watcher, _ := system.ProcessRegistry.Get(watch.Watcher)
		watcher.SendSystemMessage(watch.Watcher, &actor.Terminated{Who: letter.PID, Why: actor.TerminatedReason_NotFound})
	}
}

// systemLog is the log handler of an actor system. Plain actors share it with protoactor itself, whose routine messages
// it drops. protoactor logs a panic as mere information, so systemLog turns that into an error, with the stack.
type systemLog struct{ slog.Handler }

func (h systemLog) Enabled(ctx context.Context, level slog.Level) bool {
	return h.Handler.Enabled(ctx, level) || level == slog.LevelInfo && h.Handler.Enabled(ctx, slog.LevelError)
}

func (h systemLog) Handle(ctx context.Context, r slog.Record) error {
	switch r.Message {
	case "actor system started":
		return nil
	case "[ACTOR] Recovering": // logged by the function that has recovered, so the stack is still that of the panic
		r = r.Clone()
		r.Level, r.Message = slog.LevelError, "actor panicked"
		if site := syncutil.PanicSite(); site != "" { // Otherwise, the actor escalates the failure of a child.
			r.AddAttrs(slog.String("at", site))
		}
		r.AddAttrs(slog.String("stack", string(debug.Stack())))
	}
	if !h.Handler.Enabled(ctx, r.Level) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h systemLog) WithAttrs(attrs []slog.Attr) slog.Handler {
	return systemLog{h.Handler.WithAttrs(attrs)}
}

func (h systemLog) WithGroup(name string) slog.Handler { return systemLog{h.Handler.WithGroup(name)} }
