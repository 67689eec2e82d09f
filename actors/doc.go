// Package actors configures a vat's actors. Package vat starts them, and takes a [Policy], which controls restarts, and
// an [Admission], which bounds the mailbox:
//
//	c, err := vat.SpawnPrivate(v, newCounter,
//		vat.Supervised(actors.Policy{Restarts: 3, Within: time.Minute}),
//		vat.Admitting(actors.Admission{Calls: 100}))
//
// [Ask] and [PipeTo] connect objects to plain protoactor-go actors. Programs need nothing else from this package. The
// other names implement lifecycles, timers and supervision for package vat, and are marked as deprecated. See
// docs/actors.md.
//
// # The supervision tree
//
// Each vat is one protoactor system, in which an actor's ID is its path in this tree:
//
//	vat                          supervises everything below it
//	├── object/match             a program's actor, with its own mailbox
//	│   ├── board                its children, in spawn order
//	│   └── bots                 a pool
//	│       ├── 1                its workers
//	│       └── 2
//	└── session/carol            never restarts, because the peer still holds its IDs
//	    ├── transport            frames the messages (package transport)
//	    └── question/3, answer/5, import/0, export/2, embargo/0
//
// The actors below a session share the vat's event loop as their mailbox, because that loop determines the order of
// calls.
//
// # Panics
//
// When a method panics, the call fails and the stack trace is logged. The parent's strategy then restarts the actor
// (and possibly its siblings), stops it, or escalates. On a restart, the old instance shuts down, the constructor
// creates a new one, and the queued calls run on it.
package actors

// To follow a panic through the code, read run.go, supervisor.go, instance.go and lifecycle.go, in that order.
