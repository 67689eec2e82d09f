package engine

import (
	"errors"

	"github.com/vatwork/vatwork/vat/internal/graph"
)

// localize replaces references that lead through another vat of this program with references that lead through e. Only the caller
// has the replacements, so it must hand them to passAll, which releases them.
func localize(e *Engine, refs []*Ref) {
	for i, r := range refs {
		if from := r.e.Load(); from != nil && from != e && r.own == nil && r.err == nil {
			refs[i] = convert(from, e, r)
			refs[i].state.Or(isOfMessage)
		}
	}
}

// convert returns a reference through e for r, which leads through another vat.
func convert(from, e *Engine, r *Ref) *Ref {
	var local *binding
	from.Loop.Run(func() { local = bindingAt(graph.End(r.destination())) })
	switch {
	case local != nil:
		return local.ref()
	case from.Clients == nil || e.Clients == nil:
		return Broken(errors.New("a promise of an object that no vat has called cannot be passed on: wait for it with Resolve"))
	}
	return e.Clients.Proxy(r)
}
