// Package slowlinks tests that a graceful stop delivers results to slow peers, and doesn't wait for anything else. sockets_linux_test.go
// has every kind of connection, on real sockets. The other tests run on pipes, in virtual time.
package slowlinks
