// Package cluster discovers vats by gossip, using memberlist. Each node knows which vats are alive and where they
// listen.
//
//	node, err := cluster.Start(ctx, cluster.Config{
//		ID: key.ID(), Sign: key.Sign, // from a transport.Identity
//		Name:      "alice",
//		Addresses: network.Addrs(), // from a transport.Network
//		Join:      []string{"127.0.0.1:7946"},
//	})
//	...
//	id, ok := node.Lookup("bob")
//
// A [Node] can serve as a vat's Directory, and [Admission] restricts the vat's sessions to cluster members. Most
// programs use package vatwork, which sets this up.
//
// # Trust
//
// Members trust each other, and any process with a gossip key can join. Without Config.Keys, a node uses the keys
// shared by the user's nodes on this machine (see [UserKeys]). [Node.SetKeys] rotates the keys.
//
// Each member signs its name, its addresses and a sequence number, so other members can't forge or replay its
// announcements. [Node.Refused] counts rejected announcements. A member can falsely report another as failed or left,
// but the others then contact that member within ten seconds, and it refutes the report.
//
// [Node.Expel] makes all members refuse a vat, and [Node.Readmit] reverses that.
//
// # Member names
//
// A name belongs to its vat while that vat is running, and [Node.Leave] frees it immediately. If a vat is killed and
// restarts with a new key, the others accept it once they see that the old vat no longer answers at its gossip address.
// If that address is unreachable, the name becomes free after [NameHold]. [Node.Accepted] explains why a node hasn't
// been accepted yet.
//
// When two clusters merge, both may have a member with the same name. Each node keeps the one that it already knows,
// and lists the other as [Refused] until one of them is renamed.
//
// If two nodes have the same key, for example because a machine was cloned, both log an error. The cluster keeps the
// one that started first.
//
// # Consistency
//
// Membership is eventually consistent: nodes can disagree for a few gossip intervals, and a live member behind a bad
// link can be reported as failed. Nodes keep retrying failed members and the addresses in Config.Join, so a partition
// heals no matter how long it lasted.
//
// # Callbacks
//
// The callbacks in [Config] run one at a time, in order, after the change is visible. Changes are never coalesced: a
// vat that restarts unnoticed is reported as failed and then as joined.
package cluster

// To read the code, begin with start.go and join.go. memberlist reports changes to gossip.go, which records them in the
// directory (membership.go, directory.go, entry.go) and runs the callbacks (events.go). When gossip is inconclusive,
// the node contacts vats directly (visit.go, claims.go, rejoin.go, copy.go). lifecycle.go owns the goroutines.
