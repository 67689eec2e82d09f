// Package compiler compiles Cap'n Proto schemas to a CodeGeneratorRequest, with the same output as version 2 of the
// capnp command:
//
//	result, err := compiler.Config{Imports: []string{"schemas"}}.Compile("schemas/shop.capnp")
//
// # Standard files
//
// These imports are built in:
//
//	/capnp/NAME.capnp         c++, java, persistent, rpc, rpc-twoparty, schema and stream
//	/capnp/compat/NAME.capnp  byte-stream, http-over-capnp, json and json-rpc
//	/go.capnp, /rust.capnp    annotations for these languages
//
// # Differences from capnp
//
// Each compiled node matches the output of capnp 2 byte for byte, including doc comments and source positions. The request
// identifies itself as version 2.0.0, so other versions of capnpc-c++ print a warning, but still work. These inputs are
// errors only here:
//   - an integer wider than 64 bits, which capnp truncates
//   - arguments to a generic parameter, as in T(Text), which capnp ignores
//   - a file of over 8 MiB, nesting deeper than 64 levels, a chain of over 1,000 aliases or constants, a type of over 1,000 names, and
//     schemas that take over 64 MiB or two million steps to compile
//
// These are errors only in capnp:
//   - UTF-16, or bare carriage returns as line endings (positions are UTF-8 offsets)
//   - a copy of a standard file that is used with the original
//   - an annotation on its own declaration or type, or an alias for List(Capability)
//   - a ../ import that leaves one import directory but stays in another
//   - with "vatnode call --schema", a standard annotation on any declaration, such as $Json.base64 on a parameter
//
// These compile differently:
//   - A doc comment with Windows line endings loses its carriage returns.
//   - An enum constant in another value is its enumerant, not a number.
//   - "using Self = G;" inside "struct G(T)" means G without arguments, not G(T).
package compiler

// The files of this package:
//
//	compile.go       the API, the limits, and which declarations a request has
//	files.go         finds and reads files, which package internal/base/schema/syntax parses
//	node.go          declarations, with their names and ids
//	resolve.go       what a name stands for
//	ref.go           types, and the arguments of generic ones
//	declarations.go  enums, interfaces and annotations
//	structs.go       fields, groups and unions. Package internal/layout gives them their places.
//	values.go        constants and defaults
//	request.go       writes the result
