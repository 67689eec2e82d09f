// Package admitctx tells a node's transport.Config.Admit about the connection that it decides on, through the context.
package admitctx
