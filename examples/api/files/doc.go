// Package files has the code that vatgen generates for the stream example.
package files

//go:generate go run ../../../cmd/vatgen -o ../../api/files ../../stream/files/files.capnp
