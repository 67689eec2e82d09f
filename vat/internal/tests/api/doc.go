// Package api tests whole vats through the API of package vat, including topics, relays and narrowing.
//
// The tests are in one package because they share fixtures: vats that are connected in memory (world_test.go), an object that
// records its calls (probe_test.go), and scripted actors (puppet_test.go).
package api
