package builtin

import (
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/base/vatnet"
)

// The interfaces of vatnet.capnp, which a vat answers in place of an object.
const (
	Watched   = vatnet.Watched_TypeID
	Serving   = vatnet.Serving_TypeID
	Described = vatnet.Described_TypeID
	Narrowing = vatnet.Narrowing_TypeID
	Deadlocks = vatnet.Deadlocks_TypeID
	Batch     = vatnet.Batch_TypeID
	NoOp      = vatnet.NoOp_TypeID
)

// Interfaces with methods that no schema declares: see docs/contributing/wire.md.
const (
	Watcher = 0xcdca0995e4d2518c // of names.capnp
	Left    = 0xd3b1f6c2a87e4951
)

// LimitMethod is the ordinal of Serving.limit.
const LimitMethod = 1

// CycleOrdinal is the ordinal of the test for a cycle of promises. Each test has a random interface.
const CycleOrdinal = 1<<16 - 1

// A Trait is something that sets a method's calls apart from the program's. Traits can be combined with |.
type Trait uint8

const (
	// Reserved calls are needed most when a queue is full. They keep their place in it, but may exceed its limit by a reserve.
	Reserved Trait = 1 << iota

	// Urgent calls are revocations, and the steps that lead to one. They are also served when their peer has no memory left.
	Urgent

	// A Probe only follows earlier calls, and expects the answer "unimplemented". It never reaches an object.
	Probe

	// Passive calls only watch or check an object, so they need no permit.
	Passive

	// Allowed calls run no method of the program. Narrowed references pass them, and don't count them.
	Allowed
)

type row struct {
	iface   uint64
	ordinal uint16
	name    string
	class   stop.Class
	traits  Trait
	kind    Kind
	label   string // for tools, if the method's name or number would say nothing to a reader
}

var table = []row{
	// To a watcher, a refusal during a stop would be a loss.
	{Watched, 0, "Watched.untilBroken", stop.Background, Reserved | Passive | Allowed, Housekeeping, ""},

	{Serving, 0, "Serving.check", stop.Work, Reserved | Passive | Allowed, Housekeeping, ""},
	{Serving, LimitMethod, "Serving.limit", stop.Background, Reserved | Passive | Allowed, Housekeeping, ""},
	{Serving, 0xfff0, "Serving.cancelCheck", stop.Work, Reserved | Passive | Allowed, Housekeeping, ""},

	// Schemas are large, and only tools ask for them.
	{Described, 0, "Described.interfaces", stop.Work, Allowed, Housekeeping, ""},
	{Described, 1, "Described.schema", stop.Work, Allowed, Housekeeping, ""},
	{Described, 2, "Described.isStreaming", stop.Background, Reserved | Allowed, Housekeeping, ""},

	// narrow takes memory for the program, so the limits apply. A stop serves the calls that are pipelined on gate and adopt.
	{Narrowing, 0, "Narrowing.narrow", stop.Work, 0, Ordinary, ""},
	{Narrowing, 1, "Narrowing.revoke", stop.Work, Reserved | Urgent, Ordinary, ""},
	{Narrowing, 2, "Narrowing.gate", stop.Incidental, Reserved, Ordinary, ""},
	{Narrowing, 3, "Narrowing.adopt", stop.Incidental, Reserved, Ordinary, ""},
	{Narrowing, 4, "Narrowing.withdraw", stop.Background, Reserved | Urgent, Ordinary, ""},
	{Narrowing, 5, "Narrowing.renew", stop.Background, Reserved, Ordinary, ""},
	{Narrowing, 6, "Narrowing.finish", stop.Background, Reserved, Ordinary, ""},
	{Narrowing, 7, "Narrowing.revokeParent", stop.Background, Reserved | Urgent, Ordinary, ""},
	{Narrowing, 8, "Narrowing.closing", stop.Background, Reserved, Ordinary, ""},
	{Narrowing, 9, "Narrowing.expose", stop.Background, Reserved | Urgent, Ordinary, ""},

	{Deadlocks, 0, "Deadlocks.follow", stop.Work, Reserved, Housekeeping, ""},

	// These carry the program's messages.
	{Batch, 0, "Batch.deliver", stop.Work, 0, Ordinary, ""},
	{Batch, 1, "Batch.bundle", stop.Work, 0, Ordinary, ""},

	{NoOp, 0, "NoOp.nothing", stop.Work, Reserved | Probe | Passive, Marker, "marker"},
	{NoOp, 1, "NoOp.arrival", stop.Work, Reserved | Probe | Passive, Marker, "marker"},
	{NoOp, 2, "NoOp.drainStatus", stop.Background, Reserved, Housekeeping, "drain status"},
	{NoOp, 3, "NoOp.redirect", stop.Work, Reserved, Routing, "redirect"},
	{NoOp, 4, "NoOp.track", stop.Work, Reserved, Routing, "track"},
	{NoOp, 5, "NoOp.trackAndCancel", stop.Work, Reserved, Routing, "track and cancel"},

	// Reconnecting references call these. An object that is busy must not delay the stop of their vat.
	{Watcher, CycleOrdinal, "Watcher.missing", stop.Background, Reserved | Probe | Passive, Marker, "marker"},
	{Watcher, 1<<16 - 2, "Watcher.queued", stop.Background, Reserved | Allowed, Marker, "marker"},
	{Watcher, 1<<16 - 3, "Watcher.withdrawQueued", stop.Background, Reserved | Allowed, Housekeeping, "withdraw"},
	{Left, 0, "Left.unsubscribe", stop.Background, Reserved | Allowed, Housekeeping, ""},

	// saved.RevokeLink finds the node of a link with these.
	{0xe970051a69ffa037, 2, "Peer.get", stop.Background, Reserved | Urgent, Ordinary, ""},
	{0x939318177c65475c, 1, "Host.enter", stop.Background, Reserved | Urgent, Ordinary, ""},

	// These revoke links. A node that only passes them on may lack package storeapi.
	{0x868a28362dfc1145, 0, "Origin.revoke", stop.Work, Reserved | Urgent, Ordinary, ""},
	{0xb22c58d3dfbbc257, 0, "GrantOrigin.revoke", stop.Work, Reserved | Urgent, Ordinary, ""},
	{0xf4304ec32bf20867, 3, "Links.revoke", stop.Work, Reserved | Urgent, Ordinary, ""},
	{0xf4304ec32bf20867, 4, "Links.revokeAll", stop.Work, Reserved | Urgent, Ordinary, ""},
	{0x939318177c65475c, 18, "Host.revokeGrant", stop.Work, Reserved | Urgent, Ordinary, ""},
	{0x939318177c65475c, 19, "Host.revokeGrantLink", stop.Work, Reserved | Urgent, Ordinary, ""},
	{0xe1c153e0d687e747, 1, "Admin.revoke", stop.Work, Reserved | Urgent, Ordinary, ""},
}

var (
	cycleTest = row{traits: Reserved | Probe | Passive, kind: CycleTest, label: "cycle test"}
	ordinary  row
)
