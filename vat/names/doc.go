// Package names is a cluster's service registry, which the API calls a directory. Most programs use it through
// vatwork.Publish and vatwork.Find, and need this package only to [List] or [Watch] names:
//
//	directory := node.Directory()
//	defer directory.Release()
//	records, err := names.List(ctx, directory)
//
// A vat that is not a node can publish an object at one node, and find it through any node:
//
//	directory := names.Directory(v.Bootstrap(ctx, node))
//	defer directory.Release()
//	err := names.Publish(ctx, directory, "greeter", greeter)
//	g, err := names.Lookup[greeting.Greeter](ctx, directory, "greeter")
//
// A reference from Lookup breaks when its host is lost. [Find] returns a reconnecting reference, which looks the name
// up again.
//
// [Registry] is one node's part of the registry, and is needed only by programs that assemble their own nodes. The
// interface is in internal/api/directoryapi/names.capnp.
//
// # Holders
//
// The node at which a name is published is its holder, and keeps it in memory. The holder notifies all reachable
// members before Publish returns, and the others later. Lookup asks the holder for the object, and calls then go
// directly to the object's host.
//
// While the cluster is connected, a name has one holder, unless it belongs to a group. A node claims the name from all
// members before publishing it. If two claims race, the earlier one wins.
//
// During a network partition, both sides keep working. Each sees the other's names as gone, and can publish them
// itself. When the partition heals, a publication with a live host beats one without, and otherwise the earlier one
// wins. Publication.ended notifies the loser. A publication by a node that knew of the other one counts as later, whatever
// the clocks say.
//
// # Groups
//
// Several nodes can share a name by publishing it with [InGroup] or [AsStandby]. Each client is assigned an active
// member by hash, so clients spread evenly. When a member joins, some clients move to it; when one leaves, only its own
// clients move. An unresponsive member is skipped even before the cluster declares it failed. [FindBalanced] spreads
// one client's calls over all members.
//
// A standby gets clients only while no active member is alive. Groups don't provide mutual exclusion: during a
// partition or a membership change, different members may serve different clients.
//
// # Publishers
//
// Only the vat that published a name, or one that it gave the Publication to, can replace or withdraw the name. The
// session authenticates that vat. A node's own program publishes as the node.
//
// A name stays until it is withdrawn. If its host is gone, lookups fail, and the name becomes free after [Hold]. Names
// aren't persisted, so they disappear when their holder fails or leaves.
//
// # Trust
//
// Vats that aren't members can publish unused names, but can't change other vats' names or join a group.
//
// A member that has approved a claim or heard of a name can't take it from a live host with a forged timestamp: the
// holder keeps it, and other members keep the holder that they heard of first. Beyond that, members are trusted:
//   - Timestamps settle conflicts over names published while a member was cut off or before it joined. A member that
//     ignores a claim, or joins with a new identity, can therefore take a name with a forged timestamp.
//   - A member that starts later may hear of a false holder first.
//   - A member can reject claims and publish unused names.
//
// So protect the gossip key (see package cluster).
//
// # Limits
//
// [MaxNames] and the related constants limit each node's names and each peer's calls. Calls beyond them fail as
// exc.Overloaded. Publish, Withdraw and List wait up to [Patience] for unresponsive members, and Publish then skips
// those members until they respond again. Lookup waits for the holder until its context is done.
package names
