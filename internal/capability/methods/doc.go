// Package methods chooses the methods that a narrowed reference allows, for packages vat and saved.
package methods
