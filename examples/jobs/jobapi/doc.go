// Package jobapi has the generated code of job.capnp, for the jobs example.
package jobapi

//go:generate go run ../../../cmd/vatgen job.capnp
