// Package fault converts between the errors of programs and the exceptions of the protocol core.
package fault
