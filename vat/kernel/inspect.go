package kernel

import (
	"strings"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/core/dormant"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/driver"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/narrow"
	"github.com/vatwork/vatwork/vat/internal/relay"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// This file tells operators' tools where references lead.

// An ObjectID identifies an object of a vat, without keeping it alive. It is comparable.
type ObjectID = engine.ObjectID

// A Reference is a vat.Reference for the dashboard, which also names the object behind a relay, and the grant on the way there.
type Reference struct {
	Holder, Host, Introducer string
	Object, Grant            string
	Method                   capnp.Method
}

// A Delivery is the last step of a handoff: the host answers the recipient's Accept, or its forwarded call, with the capability.
type Delivery struct {
	Introducer, Recipient string
	Nonce                 [16]byte
	Object                ObjectID // zero for a promise, or an object of a peer
	IsForwarded           bool
}

// ReferenceOf describes h, in a turn.
func ReferenceOf(h session.Held) Reference {
	r := Reference{Holder: string(h.Holder), Host: string(h.Host), Introducer: string(h.Introducer)}
	if h.Object == nil {
		return r
	}
	own, m := driver.About(h.Object)
	r.Method = m
	if actor, ok := own.(*host.Host); ok {
		r.Object = actor.Name()
	}
	return r
}

// EachReference is like EachHeld, and looks behind relays.
func (v *Vat) EachReference(f func(Reference) (goesOn bool)) {
	v.EachHeld(func(h session.Held) bool {
		var grant *capability.Grant
		h.Object, grant = relay.Behind(h.Object)
		r := ReferenceOf(h)
		if grant != nil {
			r.Object, r.Grant = grant.Actor, grant.Name
		}
		return f(r)
	})
}

// Identify returns the object of v that x refers to, and its name in vat.Vat.Tree if it is an actor. Both are zero for an
// object of a peer.
func (v *Vat) Identify(x engine.Boxed) (_ ObjectID, actor string) {
	r := engine.RefIn(x)
	if h := r.HostOf(); h != nil && v.HostAt(h.Name()) == h { // HostOf also finds the actors of other vats in this process.
		actor = h.Name()
	}
	return r.ObjectID(), actor
}

// SetPolls leaves the calls for which isPoll returns true out of vat.Session's counts. isPoll runs in turns.
func (v *Vat) SetPolls(isPoll func(interfaceID uint64, ordinal uint16) bool) {
	v.Local.Loop.Run(func() { v.Core.IsPoll = func(m rpc.Method) bool { return isPoll(m.Interface, m.Ordinal) } })
}

// NarrowedObjects returns the object behind each vat.Narrowed, by its ID. It is zero for an object of a peer.
func (v *Vat) NarrowedObjects() map[string]ObjectID {
	all := map[string]ObjectID{}
	v.Local.Loop.Run(func() {
		for g := range v.Guards.Active {
			all[g.ID] = g.ObjectID
		}
	})
	return all
}

// EachHeld calls f, in turns, for each reference between v and a peer, until f returns false.
func (v *Vat) EachHeld(f func(session.Held) (goesOn bool)) {
	var sessions []*session.Session
	v.Local.Loop.Run(func() { sessions = v.Core.Sessions() })
	goesOn := true
	for i := 0; i < len(sessions) && goesOn; i++ {
		// One turn for each session, because messages wait for the end of a turn.
		v.Local.Loop.Run(func() { sessions[i].EachHeld(func(h session.Held) { goesOn = goesOn && f(h) }) })
	}
}

// Holders returns the peers whose references lead through each relay and guard.
func (v *Vat) Holders() (ofRelays map[*Relay][]transport.VatID, ofGuards map[*narrow.Guard][]transport.VatID) {
	ofRelays, ofGuards = map[*Relay][]transport.VatID{}, map[*narrow.Guard][]transport.VatID{}
	v.EachHeld(func(h session.Held) bool {
		holder := transport.VatID(h.Holder)
		if h.Object != nil {
			if x := relay.Of(h.Object); x != nil {
				addHolder(ofRelays, x, holder)
			}
		}
		for _, m := range h.Membranes {
			switch owner := m.Owner.(type) {
			case *relay.Relay:
				addHolder(ofRelays, owner, holder)
			case *narrow.Guard:
				addHolder(ofGuards, owner, holder)
			}
		}
		return true
	})
	return ofRelays, ofGuards
}

// addHolder adds holder to those of key, once. The references of one holder come one after the other.
func addHolder[K comparable](holders map[K][]transport.VatID, key K, holder transport.VatID) {
	if all := holders[key]; len(all) == 0 || all[len(all)-1] != holder {
		holders[key] = append(all, holder)
	}
}

// HostAt returns the object with an id, or nil. The id of a durable object can also be KIND/KEY.
func (v *Vat) HostAt(id string) *host.Host {
	if h := v.Supervisor.Lookup(v.Root, strings.TrimPrefix(id, v.Root.Id+"/")); h != nil {
		return h
	}
	h := v.Supervisor.Lookup(v.Root, dormant.Path(id))
	for top := h; top != nil; top = top.Parent() {
		if top.Dormant() != nil {
			return h
		}
	}
	return nil
}

// IsConnectedAt is session.Core.IsConnectedAt, outside of a turn.
func (v *Vat) IsConnectedAt(peer, address string) (is bool) {
	v.Local.Loop.Run(func() { is = v.Core.IsConnectedAt(rpc.VatID(peer), address) })
	return is
}

// ReleaseReportingHost releases x, and later calls report in a turn, with the peer that its calls went to, or "". Unlike vat.HostOf,
// it doesn't wait for a turn, which would distort a benchmark.
func (v *Vat) ReleaseReportingHost(x engine.Boxed, report func(host string)) {
	r := engine.RefIn(x)
	v.Local.Loop.Later(turns.Func(func() { // The release follows this turn.
		host := ""
		if to := r.RouteIn(v.Local.Engine); to != nil {
			if s := session.HostOf(to); s != nil {
				host = string(s.Peer())
			}
			to.Release()
		}
		report(host)
	}))
	r.Release()
}

// ReportDelivery implements session.Config.Delivered.
func (v *Vat) ReportDelivery(at rpc.Introduction, recipient rpc.VatID, capability graph.Destination, isForwarded bool) {
	report := v.OnDelivery.Load()
	if report == nil {
		return
	}
	d := Delivery{Introducer: string(at.Introducer), Recipient: string(recipient), Nonce: at.Nonce, IsForwarded: isForwarded}
	if d.Object = engine.ObjectAt(capability); !isForwarded || d.Object != (ObjectID{}) { // Other results are passed on in turn.
		(*report)(d)
	}
}
