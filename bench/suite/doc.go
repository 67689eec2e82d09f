// Package suite measures Vatwork, other RPC systems and raw connections, and compares them.
//
// A bench is a list of subjects. A subject is one system that does one thing in one way. Run prepares all subjects of a bench,
// and then measures each of them for a short time in every round, so a change on the machine affects all subjects alike. A row
// has the median, minimum and maximum of the rounds. Every vat is a process of its own, unless a row says one process.
//
// # Errors
//
// If a subject fails, its row has the error, and Run measures the others. Run itself fails if it cannot set up the bench,
// or if its context ends.
package suite
