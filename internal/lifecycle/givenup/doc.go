// Package givenup remembers the actors that have failed and won't restart, because a vat's tree lists only running ones.
package givenup
