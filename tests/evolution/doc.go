// Package evolution has two versions of a schema in its subdirectories. Package codegen tests that their programs can call each other.
package evolution
