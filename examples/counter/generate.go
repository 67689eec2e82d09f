package main

//go:generate go run ../../cmd/vatgen counter.capnp
