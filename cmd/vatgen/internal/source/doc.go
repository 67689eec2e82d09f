// Package source finds schema files, reads them with the schema compiler, and chooses their Go packages.
//
//	load.go      reads the schemas whose code is to be generated
//	packages.go  says which package has the code of a schema
//	write.go     writes generated files
//	capnpgo.go   runs capnpc-go for the same schemas
//	versions.go  reads two versions of schemas, to compare them
//	past.go      finds the older version, also in Git
//	compile.go   finds imports for the schema compiler
//	module.go    finds Go modules
//	files.go     looks at files, and runs commands
package source
