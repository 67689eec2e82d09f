// Package references keeps references to objects beyond the life of their host.
//
// A [Store] has an entry on disk for each reference and each object. Store.add saves a reference, and Store.revoke removes it, with its object if that
// was the last one. While references are in use, the type inUse has them and the actors of their objects in memory.
//
// Package saved is the interface for programs. Other vats call the store by server.go, and caller.go is their side: see [Restore] and [Live].
// guest.go has both sides for programs that have only a URI, and narrowed.go has what references with fewer methods need.
package references
