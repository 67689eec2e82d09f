// Package dormant describes actors that can be dormant, as those of package saved are.
//
// Such an actor has a lazy constructor. Each of its instances begins dormant, and has only a table of methods. The first
// method that needs the actor's state activates the instance. Deactivation ends the instance like any other, and the next
// one is dormant again.
package dormant
