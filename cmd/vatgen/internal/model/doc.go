// Package model describes the Go code for the schemas in a CodeGeneratorRequest: names, types and fields.
//
//	request.go  reads the request: files and their nodes
//	names.go    names everything, without clashes
//	types.go    has types as Go has them, with their type parameters
//	fields.go   has the fields of structs and unions, parameters and results
//	cycles.go   finds the fields that have to be pointers, because structs contain themselves
//	methods.go  has the methods of interfaces
//	uses.go     finds the types and packages that schemas use
package model
