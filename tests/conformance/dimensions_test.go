package conformance

// To add a value, declare it here, exclude what it can't be combined with, and handle it where its dimension's other
// values are handled.
var (
	guarantee = newDimension() // see workloads_test.go
	once      = guarantee.add("once")
	order     = guarantee.add("order")
	direct    = guarantee.add("direct")
	bounded   = guarantee.add("bounded")
	kept      = guarantee.add("kept")

	receiverKind = newDimension() // see receiver_test.go
	object       = receiverKind.add("object")
	actor        = receiverKind.add("actor")
	private      = receiverKind.add("private")
	child        = receiverKind.add("child")
	pool         = receiverKind.add("pool")
	file         = receiverKind.add("file")   // a durable object in the host's file
	shared       = receiverKind.add("shared") // a durable object in the shared database
	durableChild = receiverKind.add("durable-child")
	byCalls      = receiverKind.add("subscriber")         // of a topic on the host, which publishes the items
	byMessages   = receiverKind.add("one-way-subscriber") // the same, with SubscribeOneWay

	referenceKind = newDimension() // see sender.connect
	plain         = referenceKind.add("plain")
	find          = referenceKind.add("find")
	balanced      = referenceKind.add("balanced")
	savedAt       = referenceKind.add("at")
	savedURI      = referenceKind.add("uri")
	granted       = referenceKind.add("grant")
	narrowed      = referenceKind.add("narrowed")
	pipelined     = referenceKind.add("pipelined")
	handedOff     = referenceKind.add("handed-off")

	lifetime = newDimension()
	held     = lifetime.add("held")
	fresh    = lifetime.add("fresh") // a new reference for each item

	sendKind = newDimension() // see sender.send
	call     = sendKind.add("call")
	message  = sendKind.add("message")
	stream   = sendKind.add("stream")
	tailCall = sendKind.add("tail")
	ask      = sendKind.add("ask")
	tell     = sendKind.add("tell")

	senderKind     = newDimension() // see senderActor.Run
	goroutine      = senderKind.add("goroutine")
	method         = senderKind.add("method")
	timer          = senderKind.add("timer")
	do             = senderKind.add("do")
	reminder       = senderKind.add("reminder")
	handler        = senderKind.add("handler") // of a durable message
	actorShutdown  = senderKind.add("actor-shutdown")
	objectShutdown = senderKind.add("object-shutdown") // of a durable object

	senderPlace = newDimension()
	local       = senderPlace.add("local")
	remote      = senderPlace.add("remote")
	client      = senderPlace.add("client")

	settings     = newDimension() // see world.configure
	_            = settings.add("defaults")
	instrumented = settings.add("instrumented") // metrics, traces and interceptors

	gracePeriod = newDimension() // see world.grace
	_           = gracePeriod.add("default-grace")
	longGrace   = gracePeriod.add("long-grace")
	noGrace     = gracePeriod.add("no-grace")

	behavior = newDimension() // of the receiver: see receiver.handle
	_        = behavior.add("prompt")
	slow     = behavior.add("slow")
	stuck    = behavior.add("stuck")
	lengthy  = behavior.add("lengthy") // one item takes longer than any fixed wait of a stop or a move
	replies  = behavior.add("replies")
	panics   = behavior.add("panics")

	event           = newDimension() // see world.happen
	calm            = event.add("calm")
	renamed         = event.add("move")     // the name is withdrawn and published elsewhere
	join            = event.add("join")     // another node begins to serve the kind, so the shard moves for balance
	failback        = event.add("failback") // the host is a standby, and an active member appears
	hostStops       = event.add("host-stops")
	senderStops     = event.add("sender-stops")
	introducerStops = event.add("introducer-stops")
	allStop         = event.add("all-stop")
	crash           = event.add("crash")     // of the host, which then restarts
	partition       = event.add("partition") // cuts the host off, and heals
)

var (
	move          = renamed | join
	anyStop       = hostStops | senderStops | introducerStops | allStop
	durable       = file | shared | durableChild
	subscriber    = byCalls | byMessages
	inDatabase    = shared | durableChild
	byName        = find | balanced
	reconnecting  = byName | savedAt | savedURI | granted
	oneWay        = message | tell
	awaited       = call | tailCall | ask
	shutdown      = actorShutdown | objectShutdown
	durableSender = reminder | handler | objectShutdown
)

// A rule excludes the cells that have a value from each of its sets.
type rule struct {
	reason string
	sets   []set
}

func exclude(reason string, sets ...set) rule { return rule{reason, sets} }

var rules = []rule{
	exclude("only Ask and Tell reach a private actor", private, sendKind.except(ask|tell)),
	exclude("Ask and Tell reach only private actors", ask|tell, receiverKind.except(private)),
	exclude("a private actor's handle is not a reference", private, referenceKind.except(plain)|fresh),
	exclude("a private actor's handle can't leave its vat", private, remote|client),
	exclude("keys and their URIs name durable objects", savedAt|savedURI|granted, receiverKind.except(file|shared)),
	exclude("only members may call saved.At", savedAt, client),
	exclude("a durable object's child ends with each activation, so it can't keep a name", durableChild, byName),
	exclude("a subscription is with one member of a group", subscriber, balanced),
	exclude("a stream belongs to one reference", stream, fresh),
	exclude("clients have no durable objects", durableSender, client),
	exclude("a method that can run again is refused messages and items to a durable object", reminder|handler, message|stream, savedAt|savedURI|granted),
	exclude("these senders differ from a method only in how a stop or a move treats them", handler|shutdown, direct|bounded),

	exclude("only a name can be published elsewhere", renamed, referenceKind.except(byName)|inDatabase),
	exclude("a join moves only shards", join, receiverKind.except(inDatabase)),
	exclude("only a stop has a grace period", longGrace|noGrace, event.except(anyStop)),
	exclude("a stop without a grace period aborts work, and only once and kept allow for that", noGrace, order|direct|bounded),
	exclude("only kept waits for a lengthy item", lengthy, guarantee.except(kept)),
	exclude("a file has one host", move|failback, file),
	exclude("a standby is found by name", failback, referenceKind.except(find)),
	exclude("a durable object has no standby", failback, durable),
	exclude("a local sender stops with the host", senderStops, local),
	exclude("only a handoff has an introducer", introducerStops, referenceKind.except(handedOff)),

	exclude("order holds for one reference", order, fresh),
	exclude("FindBalanced is unordered", order, balanced),
	exclude("the sender must outlive the event", direct, senderStops|allStop),
	exclude("the sender must outlive the event", direct, local, hostStops|crash),
	exclude("each new handoff needs the introducer", direct, handedOff, fresh),
}

// Further rules for the variants of the suite. They belong in this file: an earlier one would change the order of the values.
var (
	workerRules = []rule{ // see worker_test.go
		exclude("clients have no durable objects", durable),
		exclude("only calls from other vats go through the worker's node", local),
		exclude("a partition breaks the references that the worker has registered", partition, byName),
		exclude("an idle worker can exit before it learns that the sender stops, too (see Vat.Shutdown)", kept, replies|shutdown, allStop),
		exclude("a known fault: a closing client refuses the callbacks of earlier calls that a node has passed on",
			kept, client, replies, awaited, senderStops),
		exclude("a known fault: a closing worker can refuse a vat.Narrow that its own callback makes", kept, narrowed, replies, hostStops),
	}
	tryRules = []rule{ // see try_test.go
		exclude("only one-way messages can be tried", sendKind.except(oneWay)),
		exclude("a topic sends its values itself", subscriber),
		exclude("a method that repeats its send hides the cycle with its receiver", bounded, replies, senderKind.except(goroutine)),
	}
	cutRules = []rule{ // see cut_test.go
		exclude("the cut is the event", event.except(calm)),
		exclude("a local sender has no link", local),
	}
	earlyCutRules = []rule{
		exclude("a subscription that began during the cut keeps its route", direct, subscriber),
	}
	routeRules = []rule{ // for calls that have to go through a third vat to a node
		exclude("a store proves its key only over a direct connection", savedURI),
		exclude("a member looks up a name or a key at its host", remote, referenceKind.except(handedOff|narrowed)),
	}
)
