// Package builtincall recognizes the calls that a vat makes for itself on a program's objects, for the tools that display
// messages. It takes interfaces and methods as a trace.Line has them: by name if the schema is known, and otherwise by number.
package builtincall
