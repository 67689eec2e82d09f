// Package goroutine tells goroutines apart, which Go has no API for.
//
// On amd64 and arm64, [Current] reads the address of the runtime's descriptor with two lines of assembly. With the tag purego, and on other
// processors, it parses a stack trace instead. That makes local calls four to ten times as expensive.
//
// TestGoroutineIdentity in tests/repo lists the importers, with their reasons.
package goroutine
