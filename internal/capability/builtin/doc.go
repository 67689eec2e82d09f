// Package builtin lists the interfaces that a vat answers itself, in place of the object that is called.
package builtin
