// Package knownstores remembers a cluster's stores of saved references, so that saved.Erase doesn't skip one that isn't open.
//
// The service registry isn't enough: a node that restarts has no names until its program opens the store again. So every member
// records the stores that it sees in a [Table], saves that in its data directory, and passes it on with its own names. A store that
// has been missing for long enough counts as retired, and is forgotten.
package knownstores
