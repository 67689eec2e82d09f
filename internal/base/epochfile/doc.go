// Package epochfile keeps a vat's epoch in a file, so that it increases with each start even if the clock is set back.
package epochfile
