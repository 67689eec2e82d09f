// Package codegen tests the code that vatgen generates for every construct of the schema language.
package codegen
