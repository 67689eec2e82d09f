// Package propsactor implements vat.SpawnProps: it makes an unchanged protoactor-go actor the child of an actors.Host.
//
// The actor keeps protoactor's own context and mailbox. Its host is an ordinary actor of the vat, which has the name, the
// policy and the place in the supervision tree. The host receives the actor's failures, restarts the actor with each of its
// own new instances, and stops it last. An [Actor] connects the two.
//
// The actor and each of its descendants is a [Member], which observes it in two places. In the process registry, the member
// wraps protoactor's process, and sees the system messages: only these tell that a panic has become a failure, wherever it
// was raised. As the innermost receiver middleware, it runs the handlers of a stop. [Members] finds a vat's members by their
// paths, and counts the messages that its stop drops.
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
//   - mailboxOf reads a private field of actor.ActorProcess. A mailbox must still count its messages when the parent gets Terminated.
//   - isInScheduler and isInActor search the stack for the files of package scheduler, and for the methods of actorContext.
//   - guardForward recognizes protoactor's own context by its interfaces.
package propsactor
