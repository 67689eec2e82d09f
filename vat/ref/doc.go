// Package ref has the references and values of the code that vatgen generates.
//
// # For programs
//
// A [Ref] is a reference without a type, and each generated reference embeds one. An [Any] is a value of any type. [Marshal] and [Unmarshal]
// convert structs to bytes and back.
//
// # For generated code
//
// It makes a [Call] with [Begin], and an object with [New], whose methods come from [Handle] and get an [Incoming]. A [Writer] puts values into
// parameters and results, and a [Reader] takes them out.
//
// # For Vatwork
//
// The functions in module.go connect other packages of this module with references. Programs use those of package vat instead.
package ref
