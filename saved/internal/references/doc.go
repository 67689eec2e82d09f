// Package references keeps references to objects beyond the life of their host. Package saved exports it to programs, and describes each function.
//
// A reference is a URI with the public key of a [Store] and a secret. The store keeps the digest of the secret, the terms of the reference, and the
// recipe of its object in a database: see entries.go. While references are in use, the type inUse has them and the actors of their objects in memory.
//
// Four kinds of vats call a store. Each has a file with both sides of the calls:
//   - restore.go: a member or client of the cluster turns a URI into an object.
//   - guest.go: a program that has nothing but the URI gets into the node.
//   - holder.go: the holder of a reference saves more references to the object, and revokes them.
//   - links.go: another member saves and revokes references to objects by key, and asks whether to admit a guest.
//
// The links of grants have the same terms, guests and holders' calls, but no store: package grants keeps them in their objects.
// grant_link.go has their format and their holders' side, and grant_front.go lets programs outside the cluster use them.
package references
