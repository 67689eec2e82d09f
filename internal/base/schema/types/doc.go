// Package types reads compiled schemas into plain Go values, and reads and writes the values of messages by them. Schemas may come from a
// peer, so no part of one is trusted.
//
// A schema declares a generic type once, such as Pair(Key, Value). Each use of it has a brand, which binds the type
// parameters: in Pair(Text, Item), Key stands for Text. A use can be inside another generic type, whose own parameters
// occur in the brand. So a reader begins at a node without a brand, and gets the types of its fields from [Type.In].
// Each of these types has the brand for the next step.
//
//	nodes.go        finds the nodes of schemas
//	type.go         types and brands; read.go reads them
//	fields.go       structs and their fields
//	methods.go      interfaces and their methods
//	value.go        values in structs and lists
//	equal.go        compares values
//	annotations.go  the texts of annotations
//	must.go         passes errors by panics
package types
