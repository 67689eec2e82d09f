// Package host runs the objects of vat.Spawn. Each is an actor below that of its vat, and restarts if a method panics.
//
// The vat has one [Supervisor], which makes a [Host] for each object and restarts it as its [Policy] says. The host has the states of the
// object (host.go), counts its calls (admission.go), and runs them on the current [Instance] (run.go). The calls come from package
// vat/internal/calls, whose [Queue] orders them.
package host
