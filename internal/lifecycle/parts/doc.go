// Package parts lets this module's packages find what belongs to a vat, without adding to the API of package vat.
package parts
