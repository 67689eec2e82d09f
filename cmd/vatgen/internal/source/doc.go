// Package source finds schema files, reads them with the schema compiler, and chooses their Go packages.
//
//	module.go    finds Go modules
//	compile.go   finds imports for the schema compiler
//	packages.go  says which package has the code of a schema
//	versions.go  reads two versions of schemas
//	past.go      finds the older version, also in Git
package source
