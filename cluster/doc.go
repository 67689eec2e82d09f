// Package cluster finds vats by gossip: each node knows which vats are alive, and where they listen. It uses
// memberlist.
//
//	node, err := cluster.Start(ctx, cluster.Config{
//		ID: key.ID(), Sign: key.Sign, // of a transport.Identity
//		Name:      "alice",
//		Addresses: network.Addrs(), // of a transport.Network
//		Join:      []string{"127.0.0.1:7946"},
//	})
//	...
//	id, ok := node.Lookup("bob")
//
// A [Node] can be the Directory of a vat.Vat. [Admission] admits the members of the cluster to sessions with
// that vat.
//
// # Trust
//
// Members trust each other, and any process with a gossip key can join. Without Config.Keys, a node uses the
// keys that all nodes of a user share on a machine: see [UserKeys]. [Node.SetKeys] changes the keys.
//
// Each member signs its name, its addresses and a growing number. So no other member can announce the vat at
// other addresses, or repeat an old announcement. [Node.Refused] counts refused announcements.
//
// A member name belongs to its vat until the vat has ended. A vat that calls [Node.Leave] frees its name at
// once. If a vat was killed and starts again without its key, the others notice that another vat or nobody
// answers at its gossip address, and accept the new vat. If the address of a failed member cannot be reached,
// its name is free after [NameHold]. [Node.Accepted] says why the others do not accept a node yet.
//
// A member can falsely report another one as failed or left. The others then contact that member, at random
// times within ten seconds, and it refutes the report.
//
// When two clusters merge, both may have a member with the same name. Each node keeps the one that it knows, and
// lists the other one as [Refused], until one of them restarts with another name.
//
// If two nodes have the same key, for example after a machine was cloned, both log an error. The cluster
// believes the one that started first.
//
// [Node.Expel] makes all members refuse a vat, and [Node.Readmit] undoes that.
//
// # Where things are
//
// [Start] makes a [Node] and joins the cluster (start.go, join.go). After that, memberlist calls the node (gossip.go) when members join,
// change and fail. The node records that in its directory, which has the rules for names (membership.go, directory.go, entry.go), and then
// calls the callbacks (events.go). When the gossip can't tell what has happened, the node visits vats: those that are missing (visit.go) or
// whose names are claimed (claims.go), lost members (rejoin.go), and a second process with its own key (copy.go).
// All that runs in goroutines that end with the node (lifecycle.go). encoding.go reads and writes what nodes send.
//
// # Consistency
//
// Two nodes may know different members for a few gossip intervals. A live member behind a bad link may be
// reported as failed. Each node keeps contacting failed members and the addresses of Config.Join, so the halves
// of a split cluster find each other however long the split lasts.
//
// # Callbacks
//
// The callbacks of [Config] run one at a time, in the order of the changes, and after the change is visible.
// Changes are never merged: if a vat restarts before anybody misses it, its failure is reported first, and then
// that it joined.
package cluster
