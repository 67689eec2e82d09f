// Package wire has the Cap'n Proto interfaces that the benchmarks call. It is generated from wire.capnp.
package wire

import _ "embed"

//go:generate go run ../../cmd/vatgen wire.capnp

// Schema is wire.capnp, for code in other languages.
//
//go:embed wire.capnp
var Schema []byte
