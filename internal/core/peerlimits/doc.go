// Package peerlimits tells a vat which limits its peers have, without adding to the API of vat.Config.
//
// Limits aren't sent on the wire, so a sender has to assume the receiver's. A node assumes its own, and a client mostly the defaults.
package peerlimits
