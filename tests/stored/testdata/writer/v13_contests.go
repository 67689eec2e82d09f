//go:build since_3cd01763

package main

import "github.com/vatwork/vatwork/saved"

func init() {
	messagesHaveKeys = false
	in("peer", contestKind)
}

// contestKind lets the node meet another one whose file has objects of the same kind.
func contestKind() {
	if pool != nil {
		return
	}
	kind := declare("contested")
	service := must(saved.Serve(ctx, node, saved.ServeOptions{Logger: quiet}, implement(kind)))
	add(kind.At(node, "a"), "at the node")
	stray := start("stray")
	must(saved.Serve(ctx, stray, saved.ServeOptions{Logger: quiet}, implement(kind)))
	add(kind.At(stray, "a"), "at the stray node")
	check(stray.Close())
	stray = start("stray", kept["node gossip"])
	mustFail(saved.Serve(ctx, stray, saved.ServeOptions{Logger: quiet}, implement(kind)))
	check(stray.Close())
	check(service.Close())
}
