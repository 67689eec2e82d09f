package health

import "context"

// StartupOf returns the Startup of the node with a context.
func StartupOf(node context.Context) *Startup { return node.Value(startupKey{}).(*Startup) }
