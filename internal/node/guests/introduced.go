package guests

import (
	"context"
	"slices"
	"time"

	"github.com/vatwork/vatwork/internal/base/admitctx"
	"github.com/vatwork/vatwork/internal/base/clientmark"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A Host is the vat of a node, or of a client that listens.
type Host interface {
	kernel.Public

	// IntroducersOf returns the vats that have introduced peer to an object which it has yet to pick up.
	IntroducersOf(peer transport.VatID) []transport.VatID
}

const (
	partOfIntroduced = 4 // divisor of `Sessions` for guests that members have introduced; beyond: new guests' calls are proxied

	// introductionWait is how long a connection waits for the message of its introducer, which may arrive later.
	introductionWait = 2 * time.Second
)

// introducedGroup is the group of all introduced guests.
const introducedGroup = "all introduced"

// AwaitIntroduction reports whether a member has introduced peer. It waits a moment if peer claims so. ctx is the context of
// transport.Config.Admit.
func (d *Door) AwaitIntroduction(ctx context.Context, peer transport.VatID, isMember func(transport.VatID) bool) bool {
	d.mu.Lock()
	host := d.host
	d.mu.Unlock()
	// A peer that claims nothing and listens may be a new member, which must not become a guest.
	claims := admitctx.ClaimsIntroduction(ctx)
	if host == nil || !claims && !clientmark.DialsOnly(ctx) {
		return false
	}
	deadline := time.Now().Add(introductionWait)
	for pause := time.Millisecond; !slices.ContainsFunc(host.IntroducersOf(peer), isMember); pause += pause / 2 {
		left := time.Until(deadline)
		if !claims || left <= 0 {
			return false
		}
		select {
		case <-time.After(min(pause, left)):
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// AdmitIntroduced gives a place to a peer for which AwaitIntroduction has returned true, or says that there is none.
// The connection keeps the place until it closes, or until Joined.
func (d *Door) AdmitIntroduced(ctx context.Context, peer transport.VatID) error {
	guest := admitctx.AsGuest(ctx)
	memory, err := d.enter(introducedGroup, partOfIntroduced, "by introduction")
	if err != nil {
		return err
	}
	stay := d.beginStay(peer, guest)
	shareMemory(stay, guest, memory)
	d.countIntroduced(peer, 1)
	context.AfterFunc(stay, func() {
		d.countIntroduced(peer, -1)
		d.leave(introducedGroup)
	})
	return nil
}

func (d *Door) countIntroduced(peer transport.VatID, n int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.introduced == nil {
		d.introduced = map[transport.VatID]int{}
	}
	if d.introduced[peer] += n; d.introduced[peer] == 0 {
		delete(d.introduced, peer)
	}
}

// IsIntroduced reports whether peer is connected only because a member has introduced it.
func (d *Door) IsIntroduced(peer transport.VatID) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.introduced[peer] > 0
}
