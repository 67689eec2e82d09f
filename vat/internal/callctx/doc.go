// Package callctx holds what a program puts into a context for its calls, such as metadata, and converts it for the wire.
package callctx
