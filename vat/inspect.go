package vat

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/peers"
)

// A Session describes a vat's session with a peer.
type Session struct {
	Peer   transport.VatID
	Name   string // of its actor, as in Vat.Tree
	IsOpen bool   // there is a connection, or was until recently
	Queued int    // bytes waiting to be sent

	Sent, Received uint64 // calls so far, without pings and the polling of dashboards
	Usage          []Usage
}

// A Usage is how much of a limit is in use.
type Usage struct {
	Limit     string // a field of Limits, or of actors.Admission
	Used, Max int
}

// Sessions returns the vat's sessions, sorted by peer. Unlike Tree, it is quick even if they have many entries.
func (v *Vat) Sessions() (all []Session) {
	v.k.Local.Loop.Run(func() {
		for _, s := range v.k.Core.Sessions() {
			x := Session{Peer: transport.VatID(s.Peer()), IsOpen: s.IsOpen()}
			x.Name, _, x.Queued = peers.Actors(s)
			x.Sent, x.Received = s.Calls()
			for _, u := range s.Usage() {
				x.Usage = append(x.Usage, Usage(u))
			}
			x.Usage = append(x.Usage, Usage{"QueueBytes", x.Queued, v.k.Core.Limits().QueueBytes})
			all = append(all, x)
		}
	})
	return all
}

// Entries returns the actors of the session with peer, as Tree does, but at most max of them. The ones with the most
// waiting calls come first.
func (v *Vat) Entries(peer transport.VatID, max int) (all []Node) {
	v.k.Local.Loop.Run(func() {
		for _, s := range v.k.Core.Sessions() {
			if transport.VatID(s.Peer()) == peer {
				all = v.entries(s, max)
			}
		}
	})
	slices.SortStableFunc(all, func(a, b Node) int { return cmp.Compare(b.Waiting, a.Waiting) })
	all = all[:min(len(all), max)]
	v.nameMethods(all)
	return all
}

// An Object describes a spawned object.
type Object struct {
	Name  string // as in Vat.Tree
	State string // starting, serving, restarting, stopping or stopped
	Calls Usage  // running or queued calls

	// Blocked is how long the running method has kept the next call waiting, in whole seconds. If that is long, the
	// method is waiting without having called Go, and blocks all other calls on the object.
	Blocked time.Duration
}

// Objects yields the spawned objects, unordered. Unlike Tree, it doesn't build a list.
func (v *Vat) Objects() iter.Seq[Object] {
	return func(yield func(Object) bool) {
		for _, h := range v.k.Supervisor.Hosts() {
			state, calls := h.State()
			if !yield(Object{h.Name(), state, Usage{"Admission.Calls", calls, h.Admission().Calls}, h.Blocked()}) {
				return
			}
		}
	}
}
