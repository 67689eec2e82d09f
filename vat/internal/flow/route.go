package flow

import (
	"cmp"

	"github.com/vatwork/vatwork/internal/core/mailbox"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A Receiver is a driver.Host with a mailbox.
type Receiver interface {
	session.MailboxHost
	Mailbox() *mailbox.Mailbox
}

// A Forwarder is a driver.Host that passes calls on.
type Forwarder interface {
	// Forwards says where calls go at the moment, in a turn. If isSending is true, one is on its way, so a forwarder that is
	// going to hold it must return the promise that it will wait on. stream is that call's rpc.CallContext.OrderedBy.
	Forwards(isSending bool, stream uint32) Forwarding
}

// A Forwarding describes a Forwarder.
type Forwarding struct {
	To          graph.Destination // nil if that is unknown
	IsPlain     bool              // All calls go there unchecked. With Group, one-way messages go to their slot.
	Distributes bool              // Each call may go to another object.
	Group       *Group            // lists those objects; nil if the forwarder alone knows them
	ExpectsHost bool              // It holds or distributes calls, and no host is known to be missing.
	Name        string            // Forwarders with the same name lead to the same objects. It may be empty.
}

// A Route says where the messages to a destination go at the moment. It is valid for one turn.
type Route struct {
	// Receiver is the end of the route, beyond relays and membranes: an object, an import, a promise, or a relay that
	// has no single target.
	Receiver graph.Destination
	// IsPlain says that nothing on the way checks calls, so a batch may go straight to Receiver.
	IsPlain bool
	// Tag is the rpc.Message.Route that the relays on the way would give such a batch.
	Tag uint32
	// IsStream says that the messages are stream items, so more are likely to follow.
	IsStream bool

	name        string   // of the first forwarder that has one
	isHolding   bool     // Receiver is a forwarder without a target.
	distributes bool     // Receiver is a forwarder with several.
	expectsHost bool     // of the last forwarder
	group       *Group   // of Receiver; may be nil
	members     []Member // of group
}

// RouteOf returns the route from d, in a turn.
func RouteOf(d graph.Destination) Route { return routeOf(d, false, 0) }

func routeOf(d graph.Destination, isSending bool, stream uint32) Route {
	r := Route{IsPlain: true, IsStream: stream != 0}
	for range session.MaxRelays {
		r.Receiver = session.Behind(d, nil)
		r.IsPlain = r.IsPlain && r.Receiver == graph.End(d)
		forwarder, ok := hostAt(r.Receiver).(Forwarder)
		if !ok {
			break
		}
		f := forwarder.Forwards(isSending, stream)
		r.Tag = cmp.Or(r.Receiver.(*session.Object).Route, r.Tag)
		r.name, r.expectsHost = cmp.Or(r.name, f.Name), f.ExpectsHost
		if f.To == nil {
			r.isHolding, r.distributes = !f.Distributes, f.Distributes
			r.group, r.members = f.Group, f.Group.Members()
			break
		}
		d, r.IsPlain = f.To, r.IsPlain && f.IsPlain
	}
	return r
}

// Distributes reports whether d leads to a Forwarder that chooses an object for each call, in a turn.
func Distributes(d graph.Destination) bool {
	f, ok := hostAt(graph.End(d)).(Forwarder)
	return ok && f.Forwards(false, 0).Distributes
}

// DescribeMailbox is session.MailboxHost.DescribeMailbox for the Forwarder at d.
func DescribeMailbox(d graph.Destination, isIndirect bool) *rpc.Mailbox {
	if host, ok := hostAt(RouteOf(d).Receiver).(Receiver); ok {
		return host.DescribeMailbox(isIndirect)
	}
	return session.UnknownMailbox()
}

// hostAt returns the driver.Host that d is the destination for, or nil.
func hostAt(d graph.Destination) any {
	if o, isObject := d.(*session.Object); isObject {
		return o.Host
	}
	return nil
}

// promise returns the receiver if it is a promise, or nil.
func (r Route) promise() *graph.Reference {
	promise, _ := r.Receiver.(*graph.Reference)
	return promise
}

// IsFinal reports whether the receiver is an object or an import, and so will never lead elsewhere.
func (r Route) IsFinal() bool { return r.promise() == nil && !r.isHolding && !r.distributes }

// A key identifies a lane.
type key struct {
	receiver graph.Destination

	// These are set in place of receiver, for a lane that references to different destinations share.
	isShared   bool // see sharedKey
	hasMembers bool // see Group
	name       string
	peer       *session.Session
	mailbox    uint64 // see rpc.Mailbox.ID
}

// key returns the key of the receiver's own lane.
func (r Route) key() key {
	if r.distributes && r.name != "" {
		return key{name: r.name, hasMembers: len(r.members) > 0}
	}
	if m := session.MailboxOf(r.Receiver); m != nil && m.ID != 0 {
		return key{peer: session.HostOf(r.Receiver), mailbox: m.ID}
	}
	return key{receiver: r.Receiver}
}

// sharedKey returns the key of the lane for the first message on an unresolved reference. A program may make such references
// anew for each message: by a name, a pipelined call or a handoff. Only its own promises have no such lane, because it may
// send to any number of them before it fulfills one.
func (r Route) sharedKey() (_ key, ok bool) {
	promise := r.promise()
	if r.name != "" && (promise != nil || r.isHolding) {
		return key{isShared: true, name: r.name}, true
	}
	if promise == nil {
		return key{}, false
	}
	if awaited, ok := session.Awaited(promise).(*graph.Reference); ok {
		promise = awaited
	}
	_, isResult := promise.Owner().(*session.Response)
	return key{isShared: true}, isResult || promise.Via() != nil || promise.Contact() != nil
}
