// Package actors is the actor runtime of a vat: mailboxes, the lifecycle of instances, timers and supervision.
//
// Programs start actors with vat.SpawnActor or vat.Spawn, and configure them with two types of this package: a [Policy]
// says how an actor and its children restart, and an [Admission] bounds its mailbox. [Ask] and [PipeTo] connect objects
// with plain actors of protoactor-go. The other names are exported for package vat, and programs don't need them.
//
// # The supervision tree
//
// Each vat is one protoactor system. An actor's id there is its path in this tree:
//
//	vat                          supervises everything below it
//	├── object/match             an actor of the program: a Host, with a mailbox of its own
//	│   ├── board                its children, in the order in which they were spawned
//	│   └── bots                 a pool
//	│       ├── 1                its workers
//	│       └── 2
//	└── session/carol            never restarts, because the peer still holds its ids
//	    ├── transport            frames the messages (package transport)
//	    └── question/3, answer/5, import/0, export/2, embargo/0
//
// The actors below a session share one mailbox, the vat's event loop, which decides the order of calls.
//
// # The path of a panic
//
//	run.go         Host.guard recovers, logs the stack and fails the call. Queued calls wait.
//	supervisor.go  The parent's strategy restarts the actor, and perhaps its siblings, or stops it, or escalates.
//	instance.go    The old instance ends: contexts and timers, running methods, children, Shutdown.
//	lifecycle.go   The constructor makes the next instance, and the queued calls run on it.
package actors
