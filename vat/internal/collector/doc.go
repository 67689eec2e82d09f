// Package collector forces garbage collections, so that references which a program has forgotten are released.
package collector
