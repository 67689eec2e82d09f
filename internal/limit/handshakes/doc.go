// Package slots limits the connections of peers that have not proven who they are.
package slots
