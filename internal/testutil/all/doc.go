// Package all has the code that vatgen generates for each construct of Cap'n Proto's schema language.
package all

//go:generate go run ../../../cmd/vatgen -ts all.capnp parts/parts.capnp
