// Package driver runs the protocol core. It passes events to package session, one turn at a time, and does the work that each
// turn leaves: sending messages, delivering calls to a [Host], and results to a [Caller]. It also makes the calls that a vat
// needs for itself: to watch an object, and to ask why a call is late. It knows nothing of a program's references and objects.
package driver
