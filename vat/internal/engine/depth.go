package engine

import "github.com/vatwork/vatwork/vat/internal/wire"

// LeastDepth is the lowest depth limit for the program's own calls, so that a strict setting for peers doesn't break them.
const LeastDepth = 64

// DepthLimit returns how many levels the parameters and results of local code may have. e may be nil.
func (e *Engine) DepthLimit() int {
	if e == nil {
		return wire.DepthLimit(0)
	}
	return e.depthLimit
}

// show makes the view of f read its segment. A message of a peer's batch is measured here, so that it fails alone.
func (f *frame) show(isBatched bool) error { return f.view.Show(f.segment, isBatched, f.e.depthLimit) }
