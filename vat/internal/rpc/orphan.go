package rpc

import (
	"encoding/binary"
	"slices"
)

// orphanedID marks the detail of an exception whose call was lost with a session that the peer may still regard as open. The call may be
// queued there, and can begin until the peer notices the loss. Revocations wait for that. The data is a LostPeer, or empty.
const orphanedID = 0xc47a1e90d3b5862f

func (d Detail) isOrphaned() bool { return d.ID == orphanedID }

// A LostPeer is the process that may still have an orphaned call. It is zero if that can't be dialed.
type LostPeer struct {
	ID    VatID
	Epoch uint64 // of its Hello
}

// IsOrphaned reports whether e, which may be nil, says that its call can still begin at a vat that is cut off.
func (e *Exception) IsOrphaned() bool {
	return e != nil && slices.ContainsFunc(e.Details, Detail.isOrphaned)
}

// LostPeer returns the argument of OrphanedAt, or zero.
func (e *Exception) LostPeer() LostPeer {
	i := slices.IndexFunc(e.Details, Detail.isOrphaned)
	if i < 0 || len(e.Details[i].Data) <= 8 {
		return LostPeer{}
	}
	data := e.Details[i].Data
	return LostPeer{ID: VatID(data[8:]), Epoch: binary.LittleEndian.Uint64([]byte(data))}
}

// OrphanedAt returns a copy of e that says that its call can still begin at peer. It sets LostAddresses.
func (e *Exception) OrphanedAt(peer LostPeer, addresses []string) *Exception {
	orphaned, d := *e.NotOrphaned(), Detail{ID: orphanedID}
	if peer.ID != "" {
		d.Data = string(binary.LittleEndian.AppendUint64(nil, peer.Epoch)) + string(peer.ID)
	}
	orphaned.Details, orphaned.LostAddresses = append(slices.Clip(orphaned.Details), d), addresses
	return &orphaned
}

// NotOrphaned returns e, or a copy of it, for which IsOrphaned is false.
func (e *Exception) NotOrphaned() *Exception {
	if !e.IsOrphaned() {
		return e
	}
	plain := *e
	plain.Details, plain.LostAddresses = slices.DeleteFunc(slices.Clone(e.Details), Detail.isOrphaned), nil
	return &plain
}
