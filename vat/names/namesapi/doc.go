// Package namesapi contains the capnpc-go code for names.capnp, the service registry's interface. Most programs should
// use package names instead.
package namesapi
