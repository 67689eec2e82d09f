// Package quick makes the connections of package transport faster than package net does, for small messages on Linux. Three names
// are all that the rest needs of it:
//
//	sock = quick.New(sock)   // hides its system calls from Go's scheduler
//	quick.TryWriter          // a write that never waits for the peer
//	quick.NewTLS(conn, sock) // the same through TLS
//
// On other systems, and in programs with the build tag plainsockets, New returns the socket of package net. A serial call between two
// processes then takes longer: compare the serial rows of `bench calls` with and without the tag. The tag also turns off the kernel timer
// of package turns, so calls beside a method that computes wait longer.
package quick
