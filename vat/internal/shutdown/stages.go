package shutdown

import (
	"context"

	"github.com/vatwork/vatwork/internal/base/stop"
)

// stages returns the stop sequence. stages_work.go has the functions of steps 1 and 2, and stages_objects.go those of
// steps 3 and 4. These invariants hold throughout:
//
//   - Code that a stage waits for is served, and isn't canceled before the deadline forWork. stop.Class says which code that is.
//   - Every stage runs, even after its deadline. It then acts without waiting, so an aborted stop takes the same path.
//   - The result is nil only if no work was canceled or refused. Unfinished work is counted once: see run.isCutOff.
//   - A pass is recalled, and its calls have arrived, before the vat refuses what the pass has allowed.
//   - The phase only advances, so several stops may run at the same time.
func (r *run) stages() []stage {
	return []stage{
		// Step 1: stop attracting work.

		// The vat still serves all calls, and its own carry a drain token. BeforeStop runs, and names and shards begin to move.
		{phase: stop.Withdrawing, serves: everything, start: r.withdraw, until: always, by: forGoodbye},
		// The calls that it made earlier return. They have no token, so their callbacks would be refused later.
		{serves: everything, until: r.hasOnlyTokenCalls, by: forTokenless},
		// Reconnecting references move away. Subscriptions end only then, so that their callers try again at the next host.
		{phase: stop.Retiring, serves: everything, start: r.retire, until: r.hasRetired, by: forWork, finish: r.endSubscriptions},

		// Step 2: finish the work.

		// Peers' calls need a token. The vat finishes its work, and stays for that of peers that are stopping, too.
		// Pages' subscriptions at other vats end last.
		{phase: stop.Finishing, serves: duringWork, until: r.isSettled, by: forPeers, finish: r.noteSettled},
		// If time is short, it finishes only its own.
		{onlyIf: r.isUnsettled, serves: duringWork, until: r.isSettledOrIdle, by: forWork},
		// The bypasses close, and their last calls run. Whatever is left after that is cut off.
		{phase: stop.Recalling, serves: duringWork, until: r.isRecalled, by: forWork, finish: r.cutOffWork},

		// Step 3: deactivate the durable objects, and stop the actors.

		// New sessions are refused. Only peers that are stopping, too, get a bypass, for their Shutdown methods.
		{phase: stop.StoppingObjects, serves: duringWork, start: r.serveStoppingPeers},
		// Durable objects go first, because their Shutdown methods may call actors.
		{onlyIf: r.hasShards, serves: duringStart, start: r.deactivateObjects, until: r.hasRunShutdowns, by: forObjects},
		// Those that were activated again shut down once more.
		{onlyIf: r.hasShards, serves: duringStart | noActivation, start: r.deactivateObjects, until: r.hasRunShutdowns, by: forObjects},
		// Actors stop while the node still has its shards, because their Shutdown methods may call durable objects.
		{onlyIf: r.hasShards, serves: duringStart, start: r.stopShardUsers, by: forActors},
		// Their last messages are delivered.
		{onlyIf: r.hasShards, serves: duringWork, until: isIdle, by: forWork},
		// The last bypasses close.
		{onlyIf: r.hasShards, serves: duringWork, start: r.serveNoPeers, until: r.isRecalledOrCutOff, by: forActors, finish: r.cutOffShardUsers},
		// The node gives up its shards, which deactivates the objects that actors have activated. That may outlast the stage.
		{onlyIf: r.hasShards, serves: duringStart | noActivation, start: r.releaseShards, until: isIdle, by: forWork},
		// Published objects are released, and the remaining actors stop: all of them, if there are no shards.
		{serves: duringStart | noActivation, start: r.stopActors, by: forAll},
		// The shards are released, the last messages delivered, and handoffs accepted. A silent peer can use up the time.
		{serves: duringWork | noActivation, start: r.shardsReleased, until: r.isDone, by: forAll, finish: r.countLosses},

		// Step 4: close the sessions, and wait for the Shutdown methods of plain objects. Slow peers get their results until forWork.
		{phase: stop.Stopped, serves: duringWork | noActivation, start: r.closeVat, by: forAll},
	}
}

// A stage is one row of the stop sequence. Its fields apply in this order, and all but serves are optional.
type stage struct {
	onlyIf func() bool
	phase  stop.Phase // that begins with the stage
	serves serves

	// start acts. It may block until ctx is done, and may return a channel for tasks that it has left running.
	start func(ctx context.Context) (tasks <-chan struct{})

	until  func(survey) bool // The stage waits for this condition, and for the tasks.
	by     deadline          // bounds start and the wait
	finish func(isInTime bool)
}

// serves says when a stage serves the calls of goroutines, and of other code that the stop doesn't wait for. The code that it
// waits for is served in every stage. Package policy has the details.
type serves uint8

const (
	everything   serves = 1 << iota // always, because the phase is before stop.Finishing
	duringWork                      // while work, a callback or an awaited Shutdown method is running
	duringStart                     // then, and while start runs Shutdown methods: goroutines may clean up when their actor's context ends
	noActivation                    // but not if they would activate a durable object of a vat with shards
)
