package peers

import (
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// This file keeps the fields that a program doesn't know from crossing the cluster's boundary: see wire.Marks.

// IsGuest reports whether the peer of s is a guest, in a turn.
func IsGuest(s *session.Session) bool { return peerOf(s).isGuest() }

// isGuest reports whether the peer is neither a member of the cluster nor on its allowlist. Of two-party peers, those of an untrusted
// listener are guests. A vat without a cluster has no others.
func (p *peer) isGuest() bool {
	if p.session.WasListed() || p.isVouchedFor {
		return false
	}
	if transport.VatID(p.id).IsTwoParty() {
		return p.role != roleServer && !p.listener.IsTrusted
	}
	return p.all.isUnlisted(p.id)
}

// noteGuest prepares the session for m, which the peer has sent. The allowlist can change at any time.
func (p *peer) noteGuest(m *rpc.Message) {
	if m.Payload.Content == nil {
		return
	}
	isGuest := p.isGuest()
	p.session.SetGuest(isGuest)
	if content, ok := m.Payload.Content.(*wire.Content); ok && isGuest && (m.Kind == rpc.Return || content.Marks() != nil) {
		content.MarkAsGuests()
	}
}

// encodeKnown is encode, but a guest doesn't get the marked fields.
func (p *peer) encodeKnown(out []rpc.Message) error {
	payload := &out[0].Payload
	if content, ok := payload.Content.(*wire.Content); ok && content.Marks().HasFields() && p.isGuest() {
		known, err := content.Without(content.Marks())
		if err != nil {
			return err
		}
		defer known.Release()
		payload.Content = known
	}
	return p.encode(out)
}
