// Package quick makes the connections of package transport faster than package net does, for small messages on Linux. Four names
// are all that the rest needs of it:
//
//	sock = quick.New(sock)      // hides its system calls from Go's scheduler
//	quick.TryWriter             // a write that never waits for the peer
//	quick.NewTLS(conn, sock)    // the same through TLS
//	loan := quick.NewLoan(sock) // lets callers read their results themselves
//
// On other systems, and in programs with the build tag plainsockets, New returns the socket of package net, which cannot be lent. Everything
// works the same then, but a serial call between two processes takes up to 1.7 times as long.
// The serial rows of `bench calls` measure that.
package quick
