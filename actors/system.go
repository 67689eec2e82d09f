package actors

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/asynkron/protoactor-go/actor"
)

// NewSystem makes an actor system that logs errors to logger. It takes about 4 ms, so make one for
// each vat, and not for each object. Stop it with [actor.ActorSystem.Shutdown] once its actors have
// stopped.
func NewSystem(logger *slog.Logger) *actor.ActorSystem {
	system := actor.NewActorSystem(
		actor.WithLoggerFactory(func(*actor.ActorSystem) *slog.Logger {
			return slog.New(errorsOnly{logger.Handler()})
		}),
		func(c *actor.Config) {
			c.DeadLetterRequestLogging = false // messages to stopped actors are normal here
			// protoactor counts dead letters on a goroutine that may outlive the system by this interval.
			c.DeadLetterThrottleInterval = time.Millisecond
		},
	)
	// protoactor keeps the actors of a system in 1,024 concurrent maps with 32 parts each: 66,000 objects, which take 3 MB for each
	// vat, and which every garbage collection has to visit. One map is enough, and safe: GetBucket chooses the map of an actor by a hash modulo
	// the number of maps. Only the processes that NewActorSystem has added have to be added again.
	registry := system.ProcessRegistry
	registry.LocalPIDs.LocalPIDs = slices.Clone(registry.LocalPIDs.LocalPIDs[:1])
	registry.Add(system.DeadLetter, "deadletter")
	registry.Add(actor.NewEventStreamProcess(system), "eventstream")
	return system
}

// errorsOnly is a log handler for protoactor-go that drops everything below errors: protoactor warns
// of failures that a supervisor has handled.
type errorsOnly struct{ slog.Handler }

func (h errorsOnly) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelError && h.Handler.Enabled(ctx, level)
}

func (h errorsOnly) WithAttrs(attrs []slog.Attr) slog.Handler {
	return errorsOnly{h.Handler.WithAttrs(attrs)}
}

func (h errorsOnly) WithGroup(name string) slog.Handler { return errorsOnly{h.Handler.WithGroup(name)} }
