// Package saved keeps references to objects beyond the life of their host. A saved reference is a URI. It fits into a database, a mail
// or a configuration file, and any node can restore it at any time.
//
// For each object, a store keeps a recipe: a struct of a Cap'n Proto schema, from which the host creates the object when it is called.
// All objects of a kind have the same type of recipe:
//
//	rooms := saved.KindOf("room", chat.RoomMethods, openRoom)
//	store, err := saved.Open(ctx, node, saved.Options{}, rooms)
//	if err != nil { … }
//	defer store.Close()
//	uri, err := rooms.Save(ctx, chat.Recipe{Title: "plans"}, saved.Label("for Alice"))
//
//	func openRoom(ctx context.Context, r chat.Recipe) (chat.RoomServer, error) { … }
//
// Other nodes, and clients of vatwork.Dial, get the object from the URI:
//
//	room := saved.Live[chat.Room](node, uri) // goes on when the host starts again
//	room, err := saved.Restore[chat.Room](ctx, node, uri)
//
// Any other program needs only the URI:
//
//	room, client, err := saved.Dial[chat.Room](ctx, uri)
//
// [Serve] and [At] are for objects that have a key instead of a URI: the first call on a key creates the object. [Follow] reads
// the events of such objects. See docs/keys.md.
//
// # Objects
//
// All references to one object lead to the same instance. It is an actor, like those of vat.Spawn: calls run one at a time, and when a
// method panics, the next call gets a new instance. An instance that gets no calls for Options.Idle is shut down, even while others
// hold references, and the next call creates a new one. So an object must keep its state in its recipe, with [SetRecipe], or
// elsewhere. [Kind.Migrate] rewrites all recipes of a kind, for example for a new schema.
//
// An instance stays as long as one of its methods runs. So make a subscription last as long as its call: see vat.GoUntilShutdown. It
// then also ends when the reference is revoked, or the store closes. Goroutines that outlast their methods may be left with an instance
// that gets no more calls.
//
// An object that works without clients, such as a job, does its work in a method that its host calls. That method can call SetRecipe
// at any time:
//
//	uri, err := jobs.Save(ctx, recipe)
//	...
//	job, err := saved.Restore[farm.Job](ctx, node, uri)
//	...
//	go job.Run(ctx) // calls vat.Go, so that clients can call the job meanwhile
//
// After a restart, [Kind.All] yields the objects of a kind, so that the program can continue what they were doing. [Kind.OnRemove] tells it when
// the last reference to an object is gone, so that it can remove what belongs to the object.
//
// # Access
//
// Whoever has the URI can restore the reference, unless it was saved [For] certain vats. Refusals are logged, and [Store.Refused]
// counts them. The store keeps only a digest of the secret in the URI. A caller sends the secret only to a node that the key of the
// store vouches for. The URI also lets a program into the node, for that object alone: see [Dial]. [Only] allows fewer methods.
//
// [Store.Revoke] ends a reference at once for everyone who uses it: calls fail as "revoked", including running calls. The context of a
// running method ends, with that error as its cause. If the method ignores its context, it continues, and its results are dropped.
// Calls on other references to the object are not affected. Neither are objects that methods have returned, unless the reference was
// saved with [Only]. Programs that the reference has let in lose their connections. The same happens when a reference expires.
//
// The holder of a reference can get more URIs with [Save]: these end with that reference, or by [Revoke]. URIs from Kind.Save and Store.Share are
// independent.
//
// # Several nodes
//
// A store is a file of one node, unless Options.Database or Options.Shared says otherwise. With package postgres several nodes serve the same
// references. One of them hosts the objects, and another takes over when the host is gone. Options.OnHost tells a node when it begins to host them.
//
// # Errors
//
// Acknowledged changes are on disk. If an object cannot be opened, the call fails, and the next call tries again. An error with the code
// [Gone] is final: the reference was revoked, or has expired.
package saved
