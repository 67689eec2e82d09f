// Package format writes values on the live page: times, numbers, names and texts.
package format
