// Package node tests scenarios with a few nodes and clients in one process, through the public API.
package node
