// Package ref has the references and values of the code that vatgen generates.
//
// # For programs
//
// A [Ref] is a reference without a type, and each generated reference embeds one. An [Any] is a value of any type. [Marshal] and
// [Unmarshal] convert structs to bytes and back. Everything else that programs do with references is in package vat.
//
// # For generated code
//
// Generated code makes a [Call] with [Begin], and an object with [New], whose methods come from [Handle] and get an [Incoming]. A
// [Writer] puts values into parameters and results, and a [Reader] takes them out.
//
// Code that learns its schemas at run time uses the same types, with [Reader.Raw], [Writer.Raw], [Call.Then] and [Stream].
package ref
