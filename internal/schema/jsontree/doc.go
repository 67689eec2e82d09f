// Package jsontree parses JSON into a flat list of nodes, which refer to the text. It is made for many short messages.
//
//	tree.go   has documents and their values
//	parse.go  reads the text
package jsontree
