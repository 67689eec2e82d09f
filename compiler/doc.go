// Package compiler compiles schemas of Cap'n Proto to a CodeGeneratorRequest, with the same result as the command capnp of version 2:
//
//	result, err := compiler.Config{Imports: []string{"schemas"}}.Compile("schemas/shop.capnp")
//
// Package [github.com/vatwork/vatwork/compiler/syntax] parses and formats single files.
//
// # Standard files
//
// Schemas can import these files without having them:
//
//	/capnp/NAME.capnp         c++, java, persistent, rpc, rpc-twoparty, schema and stream
//	/capnp/compat/NAME.capnp  byte-stream, http-over-capnp, json and json-rpc
//	/go.capnp, /rust.capnp    annotations for these languages
//
// # Files of this package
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
package compiler
