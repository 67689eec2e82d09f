// Package dynamic calls methods that are unknown when the program is compiled. It converts values between JSON and Cap'n Proto,
// based on their schema, for commands and for pages.
//
//	codec.go    reads the types of a schema
//	read.go     reads JSON into a message; scalar.go has numbers and texts
//	write.go    writes a message as JSON
//	dialect.go  lists what differs between commands and pages
//	shell.go    is the dialect of commands, with annotations.go and jsonvalue.go
//	capnweb.go  is the dialect of pages
//	schemas.go  finds methods for commands, and converts their parameters and results
package dynamic
