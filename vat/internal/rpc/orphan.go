package rpc

import "slices"

// orphaned is the detail of an exception whose call was lost with a session that the peer may still regard as open. The call may be queued
// there, and can begin until the peer notices the loss. Revocations wait for that.
var orphaned = Detail{ID: 0xc47a1e90d3b5862f}

// A LostPeer is the peer of one lost session.
type LostPeer struct {
	ID        VatID
	Addresses []string
}

// IsOrphaned reports whether e, which may be nil, says that its call can still begin at a vat that is cut off.
func (e *Exception) IsOrphaned() bool { return e != nil && slices.Contains(e.Details, orphaned) }

// WithOrphaned returns e, or a copy of it, for which IsOrphaned returns is.
func (e *Exception) WithOrphaned(is bool) *Exception {
	if e.IsOrphaned() == is {
		return e
	}
	changed := *e
	changed.LostPeer = nil
	changed.Details = slices.DeleteFunc(slices.Clone(e.Details), func(d Detail) bool { return d == orphaned })
	if is {
		changed.Details = append(changed.Details, orphaned)
	}
	return &changed
}

// OrphanedLike returns e, or a copy of it, that says the same about an orphaned call as cause does.
func (e *Exception) OrphanedLike(cause *Exception) *Exception {
	if !cause.IsOrphaned() {
		return e
	}
	like := *e.WithOrphaned(true)
	like.LostPeer = cause.LostPeer
	return &like
}
