// Package wirepage reads and writes the examples in vat/internal/tests/BYTES.md, for the tests that compare them with the code.
package wirepage
