// Package fakedb has a database.Held in memory, for unit tests of the packages that store entries in one slot.
package fakedb
