// Package compiler compiles Cap'n Proto schemas to a CodeGeneratorRequest, with the same output as version 2 of the
// capnp command:
//
//	result, err := compiler.Config{Imports: []string{"schemas"}}.Compile("schemas/shop.capnp")
//
// Package [github.com/vatwork/vatwork/compiler/syntax] parses and formats individual files.
//
// # Standard files
//
// These imports are built in:
//
//	/capnp/NAME.capnp         c++, java, persistent, rpc, rpc-twoparty, schema and stream
//	/capnp/compat/NAME.capnp  byte-stream, http-over-capnp, json and json-rpc
//	/go.capnp, /rust.capnp    annotations for these languages
package compiler

// The files of this package:
//
//	compile.go       the API, the limits, and which declarations a request has
//	files.go         finds and reads files
//	node.go          declarations, with their names and ids
//	resolve.go       what a name stands for
//	ref.go           types, and the arguments of generic ones
//	declarations.go  enums, interfaces and annotations
//	structs.go       fields, groups and unions. Package internal/layout gives them their places.
//	values.go        constants and defaults
//	request.go       writes the result
