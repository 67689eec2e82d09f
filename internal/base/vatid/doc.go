// Package vatid has the forms of a transport.VatID: its text, and the struct VatId of vatnet.capnp.
package vatid
