// Package startup tracks whether a node's program has finished starting, for readiness checks.
package startup
