package main

//go:generate go run ../../cmd/vatgen invoices.capnp
