package guests

import (
	"context"
	"fmt"

	"github.com/vatwork/vatwork/internal/base/admitctx"
	"github.com/vatwork/vatwork/internal/base/budget"
	"github.com/vatwork/vatwork/transport"
)

const partOfMembers = 8 // divisor of `Sessions` that guests and clients of `PublishFor` leave to others; beyond: new ones are refused

// newMembers is how many nodes can join at once and still connect to a node that clients have filled.
const newMembers = 32

// AdmitClient gives a place to a client of PublishFor, or says that there is none. ctx is the context of
// transport.Config.Admit, and members the size of the cluster.
func (d *Door) AdmitClient(ctx context.Context, peer transport.VatID, members int) error {
	guest := admitctx.AsGuest(ctx)
	if guest == nil { // The node is dialing.
		return nil
	}
	stay := d.beginStay(peer, guest)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.members = members
	// A client that reconnects before its old connection has timed out keeps its place.
	if err := d.checkReserve(); err != nil && d.clients[peer] == 0 {
		return err
	}
	d.clients[peer]++
	context.AfterFunc(stay, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.clients[peer]--; d.clients[peer] == 0 {
			delete(d.clients, peer)
		}
	})
	return nil
}

// checkReserve returns an error if one more outsider would take a session that is reserved for members. The caller holds d.mu.
func (d *Door) checkReserve() error {
	reserve := max(min(d.sessions/partOfMembers, d.members+newMembers), 1)
	if most := max(d.sessions-reserve, 1); d.inside+len(d.clients) >= most {
		return fmt.Errorf("%d programs outside the cluster are connected, and the rest of Limits.Sessions is for members: try again later", most)
	}
	return nil
}

// beginStay returns a context that is canceled when the connection closes or its peer joins the cluster.
func (d *Door) beginStay(peer transport.VatID, guest *admitctx.Guest) context.Context {
	stay, end := context.WithCancel(guest.Connected)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stays[peer] == nil {
		d.stays[peer] = map[context.Context]context.CancelFunc{}
	}
	d.stays[peer][stay] = end
	context.AfterFunc(stay, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if delete(d.stays[peer], stay); len(d.stays[peer]) == 0 {
			delete(d.stays, peer)
		}
	})
	return stay
}

// shareMemory makes a guest's memory count together with that of its group, until the guest joins the cluster.
func shareMemory(stay context.Context, guest *admitctx.Guest, group *budget.Group) {
	part := group.Part()
	guest.Group = part
	context.AfterFunc(stay, func() {
		if guest.Connected.Err() == nil {
			part.Leave()
		}
	})
}

// Joined frees the places and the memory group of a peer that has become a member, and keeps its connections open when their
// invitations end. It does not block.
func (d *Door) Joined(peer transport.VatID) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, end := range d.stays[peer] {
		end()
	}
}
