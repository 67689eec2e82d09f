// Package evolution tests that programs with two versions of a schema can call each other. The code for each version is in a folder below.
package evolution
