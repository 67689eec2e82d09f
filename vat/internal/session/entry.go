package session

import (
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// An entry is a target that the peer can address: an export, or one capability in the results of an
// answer. It leads to a reference until the peer is told what it is. From that turn on it leads to
// the destination that was described, and does not change again.
type entry struct {
	s     *Session
	id    uint32   // of an export
	path  rpc.Path // in the results of an answer
	calls uint32   // of the peer, so far
	holds graph.Holds
	to    graph.Destination

	sent int               // descriptors that named the export, less the count of Releases
	key  graph.Destination // the key of the export in Session.exported

	introducer rpc.VatID // has introduced the peer to the export; "" if no vat has

	// An export with one of these is a vine, which the peer got with a contact.
	provide *question // the Provide, or the call with kept results; held until isExpired
	contact *contact  // the contact that was forwarded

	introduction *introduction // of a vine that the peer holds

	deadline   int         // key in Core.deadlines, for a kept result that the peer has not accepted
	isExpired  bool        // the provision may be withdrawn: the deadline is over, or the host needed the room
	isDeferred bool        // a promise that waits for room at its host: see describeBeyondLimit
	proxied    ProxyReason // why the peer's calls go through this vat to another one

	revoked *rpc.Exception // of an export that was stopped; otherwise nil

	cycleState
}

func (e *entry) isVine() bool { return e.provide != nil || e.contact != nil }

func (e *entry) Put(msg graph.Message)   { e.to.Put(msg) }
func (e *entry) Next() graph.Destination { return e.to }
func (e *entry) Hold() graph.Destination { e.holds++; return e }

func (e *entry) Release() {
	if !e.holds.Drop() {
		return
	}
	if e.test.isRunning() && e.test.entry == e {
		e.test.end() // perhaps nobody else needs the call that the test waits for
	}
	e.to.Release()
	if e.provide != nil && !e.isExpired {
		delete(e.s.vat.deadlines, e.deadline)
		e.provide.release()
	}
}

// leadTo makes e lead to dest, which was described to the peer. It takes ownership of dest.
func (e *entry) leadTo(dest graph.Destination) {
	old := e.to
	e.to = dest
	old.Release()
}

// vineOf returns the vine that dest leads through, or nil.
func vineOf(dest graph.Destination) *entry {
	for {
		export, ok := dest.(*entry)
		if !ok || export.isVine() {
			return export
		}
		dest = export.to
	}
}

// newExport gives dest an export id. It takes ownership of dest. The caller sends a descriptor with the
// id.
func (s *Session) newExport(dest graph.Destination) *entry {
	s.takePart()
	export := &entry{s: s, to: dest, holds: 1, sent: 1}
	s.exports.add(export, &export.id)
	return export
}

// export exports dest under a new id, or once more under the id that it has. It takes ownership of
// dest.
func (s *Session) export(dest graph.Destination) *entry {
	if e := s.exported[dest]; e != nil {
		dest.Release()
		e.sent++
		return e
	}
	e := s.newExport(dest)
	e.key = dest
	s.exported[dest] = e
	return e
}

// forgetKey makes sure that the id of e is not sent again.
func (e *entry) forgetKey() {
	delete(e.s.exported, e.key)
	e.key = nil
}

// close ends an export: the peer has released it, or is lost.
func (e *entry) close() {
	e.endIntroduction()
	e.s.exports.remove(e.id)
	e.forgetKey()
	e.Release()
}

// isClosed reports whether the peer has no use for a Resolve of the export e.
func (e *entry) isClosed() bool { return e.sent == 0 || e.revoked != nil || e.s.hasEnded() }

// releaseExport handles a Release: "Message type sent to indicate that the sender is done with the given
// capability and the receiver can free resources allocated to it."
func (s *Session) releaseExport(id, count uint32) error {
	entry := s.exports.get(id)
	switch {
	case entry == nil:
		return fault("Release of export %d, which does not exist", id)
	case count == 0 || int64(count) > int64(entry.sent):
		return fault("Release of export %d by %d, which was sent %d times", id, count, entry.sent)
	}
	if entry.sent -= int(count); entry.sent == 0 {
		entry.close()
	}
	return nil
}

// releaseAll releases exports that a message has named, once each.
func (s *Session) releaseAll(ids []uint32) error {
	for _, id := range ids {
		if err := s.releaseExport(id, 1); err != nil {
			return err
		}
	}
	return nil
}

// exportsIn returns the ids of the exports that our descriptors name.
func exportsIn(caps ...rpc.Descriptor) []uint32 {
	var ids []uint32
	for _, desc := range caps {
		switch desc.Kind {
		case rpc.SenderHosted, rpc.SenderPromise, rpc.ThirdPartyHosted:
			ids = append(ids, desc.ID)
		}
	}
	return ids
}
