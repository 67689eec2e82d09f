// Package propsactor implements vat.SpawnProps: it makes an unchanged protoactor-go actor the child of a host.Host.
//
// The actor keeps protoactor's own context and mailbox. Its host is an ordinary actor of the vat, which has the name, the
// policy and the place in the supervision tree. The host receives the actor's failures, restarts the actor with each of its
// own new instances, and stops it last. An [Actor] connects the two.
//
// The actor and each of its descendants is a [Member], which observes it in two places. In the process registry, the member
// wraps protoactor's process, and sees the system messages: only these tell that a panic has become a failure, wherever it
// was raised. Around the program's receiver middleware, it counts the messages that leave the mailbox, and within, it runs the
// handlers of a stop. [Members] finds a vat's members by their paths, and counts the messages that its stop drops.
//
// # Limits
//
// docs/protoactor.md has the common ones. These are rarer:
//
//   - An actor that panics during the stop restarts at once if its policy allows. Otherwise its mailbox is dropped. A parent that waits
//     for a child's PoisonFuture can't restart that child.
//   - A router outlives its parent. Poison it in Stopping and Restarting, but only if nobody sends to it later: that would panic.
//   - A due message of SendOnce or RequestOnce counts as dropped, even if it is a heartbeat. Messages to an actor that the program has
//     stopped don't.
//   - The stop doesn't report the refused calls of descendants and continuations before the actor is poisoned, or of messages that
//     begin before the stop or arrive after the node's work is done.
//   - protoactor never finishes the stop or restart of an actor that replaces its terminated children even after Stopping or Restarting.
//   - If an operator stops the actor, and it exceeds StopTimeout, it leaves the tree and goes on with its mailbox. Close then doesn't wait
//     for it, but reports its unfinished messages.
//   - In a priority mailbox, the poison pill overtakes messages with less than the default priority, which the stop reports. Its error
//     also counts the messages that a BoundedDropping mailbox has dropped earlier.
//   - A goroutine's first send takes about a microsecond longer, because we check whether it is a tick. During the stop, each
//     message takes about 10 µs longer. Middleware chains are built again for each spawn.
//
// # Assumptions
//
// The code relies on behavior that neither protoactor-go nor Go specifies. Check this list when the pinned commit or Go changes.
// "./check newer_protoactor" runs the tests with a later commit, which programs may require.
//
//   - Actor.register replaces an actor's process in the registry. No PID may have cached the process when OnInit runs, and nothing
//     may need it to be an *actor.ActorProcess.
//   - parentContext.Self recognizes a router, and aborts its spawn with a panic. A router must register its own process, and then ask
//     for its parent's PID before it starts an actor.
//   - isPanicking searches the stack for runtime.gopanic. protoactor must report a failure from the deferred function that has recovered.
//   - Member.resumeStop and Member.abandon forge a Terminated. protoactor must finish a stop when it handles one, and no child is left.
//   - private.go finds private fields by their types. A mailbox must still count its messages when the parent gets Terminated.
//   - mailbox.deliver assumes that a restart replays the stash right after Started.
//   - isInRepeatingTimer looks for the scheduler's startTimer at the bottom of the stack. Without it, ticks would count as jobs.
//   - Actor.wrapContext recognizes protoactor's own context by its interfaces.
package propsactor
