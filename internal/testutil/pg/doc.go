// Package pg runs PostgreSQL servers for tests and benchmarks. Each has a folder of its own, and listens on a socket there.
package pg
