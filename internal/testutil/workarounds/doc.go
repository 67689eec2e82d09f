// Package workarounds skips tests that need package capnpbugs, for its workarounds or for the method names that it knows.
package workarounds
