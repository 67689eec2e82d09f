package guests

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/admitctx"
	"github.com/vatwork/vatwork/internal/base/budget"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Store is a store of saved references that a node has.
type Store interface {
	// Invite returns the invitation that proof stands for, or why peer has none. The peer gets the text of the error.
	Invite(ctx context.Context, peer transport.VatID, proof string) (Invitation, error)
	// Published returns the object that is published under the name of the store. The caller must release it.
	Published() ref.Ref
}

// An Invitation lets guests stay.
type Invitation struct {
	Group string            // guests of one group share its places, and count as one peer in vat.Limits.PeerBytes
	Until []context.Context // the first that ends sends the guest away
}

// Ticket returns the ticket for a store, by the name under which the store is published.
func Ticket(store, proof string) []byte { return []byte(store + " " + proof) }

// Guests get only a part of vat.Limits.Sessions, so that they can't keep members out, nor the holders of one URI those of others.
const (
	partOfAll   = 2  // divisor of `Sessions` for all guests together; beyond: new guests are refused
	partOfGroup = 16 // divisor of `Sessions` for the guests of one link and its derived links; beyond: new ones are refused
)

// farewell is how long a guest stays after the end of its invitation, so that its calls fail with the reason.
const farewell = time.Second

// A Door admits the guests of one node. Its methods may be called from any goroutine.
type Door struct {
	sessions int // vat.Limits.Sessions

	mu         sync.Mutex              // guards the fields below
	stores     map[string]Store        // by their names; nil before the first one
	host       Host                    // nil before Give
	introduced map[transport.VatID]int // connections of AdmitIntroduced; nil before the first one
	inside     int
	members    int // of the cluster, when the latest client connected
	wasEntered bool
	ofGroup    map[string]*group                                          // that have guests inside
	clients    map[transport.VatID]int                                    // connections of AdmitClient
	stays      map[transport.VatID]map[context.Context]context.CancelFunc // see beginStay
}

type group struct {
	inside int
	memory budget.Group
}

// NewDoor returns a door without stores, for a vat that may have so many sessions.
func NewDoor(sessions int) *Door {
	return &Door{
		sessions: sessions, ofGroup: map[string]*group{}, clients: map[transport.VatID]int{},
		stays: map[transport.VatID]map[context.Context]context.CancelFunc{},
	}
}

// Give makes d the door of a vat, until the returned function is called.
func (d *Door) Give(vat Host) (end func()) {
	kernel.Attached[Door](vat).CompareAndSwap(nil, d)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.host = vat
	return func() { kernel.Attached[Door](vat).CompareAndSwap(d, nil) }
}

// Invite lets the guests of a store into the node of a vat, until the returned function is called.
func Invite(vat kernel.Public, name string, s Store) (end func()) {
	d := kernel.Attached[Door](vat).Load()
	if d == nil { // The node has closed.
		return func() {}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stores == nil {
		d.stores = map[string]Store{}
	}
	d.stores[name] = s
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.stores[name] == s {
			delete(d.stores, name)
		}
	}
}

// WasOpen reports whether guests may have come in.
func (d *Door) WasOpen() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stores != nil || d.introduced != nil || d.wasEntered
}

// Store returns the node's store with that name, or nil.
func (d *Door) Store(n Node, name string) Store {
	if name == storeapi.GrantsName && Saved != nil {
		return Saved.Grants(n)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stores[name]
}

// ErrNoStore is the error for a guest whose store is closed, or at a node that this one can't ask.
var ErrNoStore = errors.New("this node does not have the store of the saved reference at the moment")

// Admit returns nil if guest may come in. It then closes the connection when the invitation has ended.
func (d *Door) Admit(ctx context.Context, in Cluster, peer transport.VatID, guest *admitctx.Guest) (err error) {
	name, proof, _ := strings.Cut(string(guest.Ticket), " ")
	stay := d.beginStay(peer, guest)
	var invitation Invitation
	if store := d.Store(in, name); store != nil {
		invitation, err = store.Invite(ctx, peer, proof)
	} else {
		invitation, err = inviteRemote(ctx, stay, in, name, peer, proof)
	}
	if err != nil {
		return err
	}
	memory, err := d.enter(invitation.Group, partOfGroup, "with this saved reference")
	if err != nil {
		return err
	}
	shareMemory(stay, guest, memory)
	var stops []func() bool
	for _, until := range invitation.Until {
		stops = append(stops, context.AfterFunc(until, func() {
			select {
			case <-time.After(farewell):
				_ = guest.Close()
			case <-stay.Done():
			}
		}))
	}
	context.AfterFunc(stay, func() {
		for _, stop := range stops {
			stop()
		}
		d.leave(invitation.Group)
	})
	return nil
}

// enter takes a place in the group with that name, which has one in part of the sessions. It returns the memory of the group.
func (d *Door) enter(name string, part int, who string) (*budget.Group, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	g := d.ofGroup[name]
	if g == nil {
		g = &group{}
	}
	if most := max(d.sessions/part, 1); g.inside >= most {
		return nil, fmt.Errorf("%d programs are connected %s, a part of Limits.Sessions: try again later", most, who)
	}
	if most := d.sessions / partOfAll; d.inside >= most {
		return nil, fmt.Errorf("%d programs are connected as guests, a part of Limits.Sessions: try again later", most)
	}
	if err := d.checkReserve(); err != nil {
		return nil, err
	}
	d.inside++
	d.wasEntered = true
	g.inside++
	d.ofGroup[name] = g
	return &g.memory, nil
}

func (d *Door) leave(name string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	g := d.ofGroup[name]
	d.inside--
	if g.inside--; g.inside == 0 {
		delete(d.ofGroup, name)
	}
}
