// Package dormant gives package saved access to actors that can be dormant, without adding to the API of package actors.
//
// Such an actor has a lazy constructor. Each of its instances begins dormant, and has only a table of methods. The first
// method that needs the actor's state activates the instance. Deactivation ends the instance like any other, and the next
// one is dormant again.
package dormant
