// Package narrow implements the host's side of vat.Narrow.
//
// Each narrowed reference is a session.Membrane with a [Guard], which checks calls against its [Terms]. A vat's [Table] holds
// the guards, and answers peers that ask it to narrow or revoke a reference (answer.go).
//
// The tests need whole vats, and are in vat/internal/tests/api.
package narrow
