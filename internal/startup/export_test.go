package startup

import "context"

// Of returns the Progress of the node with a context.
func Of(node context.Context) *Progress { return node.Value(progressKey{}).(*Progress) }
