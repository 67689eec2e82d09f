// Package greeting has the code that vatgen generates for the interface Greeter of the examples.
package greeting

//go:generate go run ../../../cmd/vatgen -o ../../api/greeting ../../hello/greeting/greeting.capnp
