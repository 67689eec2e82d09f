// Package conformance checks Vatwork's five guarantees on simulated nodes, through the public API. Each guarantee has one
// workload, which runs in many cells. A cell has one value of each dimension: a kind of receiver, of reference, of sender
// and so on.
//
//	go test ./tests/conformance                              cells that cover all values
//	EXTRA_TESTS=1 go test ./tests/conformance                all pairs of values
//	go test ./tests/conformance -pairs                       all pairs for each guarantee
//	LONG_TESTS=1 go test ./tests/conformance                 all triples for each guarantee
//	go test ./tests/conformance -cells 'file|shared crash'   those of the cells that have these values
//
// The file failing.txt lists the cells that are known to fail. See tests/README.md.
package conformance
