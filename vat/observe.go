package vat

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/internal/host"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/peers"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// An Observer gets the events of a vat, for tools that show them. Each of its functions may be nil, and then costs
// nothing. They are called on the goroutines of the vat, so they must not block or call it.
type Observer struct {
	// Tap is like Config.Tap, but gets only messages of the kinds in Messages, or all if there are none. The
	// vat parses each of them a second time for Tap.
	Tap      func(TapEvent)
	Messages []rpc.Message_Which

	// Called gets each call on an object, when the call has ended.
	Called func(CallEvent)

	// Panicked gets each panic in a method of an object made by Spawn, and the end of an object that panicked too
	// often.
	Panicked func(PanicEvent)
}

// A CallEvent is a finished call on an object.
type CallEvent struct {
	Object string          // its name in Vat.Tree; "" unless Spawn has made it
	Method capnp.Method    // with the names that it has in the schema, if the object has the method
	Caller transport.VatID // the peer that has delivered the call; "" for local code
	Began  time.Time       // when the object got the call, which may then have waited
	Took   time.Duration
	Err    error
}

// A PanicEvent is a panic in a method of an object, or the end of the object.
type PanicEvent struct {
	Object   string
	Method   capnp.Method // zero if HasEnded
	Reason   any          // the value of the panic, or the error of all later calls on the object
	HasEnded bool
	At       time.Time
}

// Observe adds an Observer. The returned function replaces it with another one, and each event goes to exactly one of the two. Replace it
// with an empty Observer to stop observing.
func (v *Vat) Observe(o Observer) (replace func(Observer)) {
	var current *Observer
	replace = func(o Observer) {
		v.observing.Lock()
		defer v.observing.Unlock()
		v.observers = slices.DeleteFunc(slices.Clone(v.observers), func(x *Observer) bool { return x == current })
		if o.Tap != nil || o.Called != nil || o.Panicked != nil {
			current = &o
			v.observers = append(v.observers, current)
		}
		v.observeLocked()
	}
	replace(o)
	return replace
}

// observeLocked directs events to the current observers. The caller must hold observing.
func (v *Vat) observeLocked() {
	all := v.observers
	var messages peers.Kinds
	for _, o := range all {
		messages |= o.messages()
	}
	v.peers.SetTap(tap(func(e TapEvent) {
		for _, o := range all {
			if m := o.messages(); m == peers.AllKinds || m&(1<<e.Message.Which()) != 0 {
				o.Tap(e)
			}
		}
	}), messages)
	if !slices.ContainsFunc(all, func(o *Observer) bool { return o.Called != nil }) {
		v.local.Observe(nil)
		return
	}
	v.local.Observe(func(x engine.Observed) {
		e := CallEvent{Method: x.Method, Caller: transport.VatID(x.By), Began: x.Began, Took: time.Since(x.Began), Err: x.Err}
		if h, ok := x.Object.(*host.Host); ok {
			e.Object = h.Name()
			if named, ok := v.panicked.Load(x.Method); ok { // A panic has ended the instance, and with it the names of its methods.
				e.Method = named.(capnp.Method)
			}
		}
		for _, o := range all {
			if o.Called != nil {
				o.Called(e)
			}
		}
	})
}

// messages returns the kinds of messages that o taps.
func (o *Observer) messages() (kinds peers.Kinds) {
	switch {
	case o.Tap == nil:
		return 0
	case len(o.Messages) == 0:
		return peers.AllKinds
	}
	for _, m := range o.Messages {
		kinds |= 1 << m
	}
	return kinds
}

func (v *Vat) reportPanic(e PanicEvent) {
	v.observing.Lock()
	all := v.observers
	v.observing.Unlock()
	for _, x := range all {
		if x.Panicked != nil {
			x.Panicked(e)
		}
	}
}

// A Session describes the session of a vat with a peer.
type Session struct {
	Peer   transport.VatID
	Name   string // of its actor, as in Vat.Tree
	IsOpen bool   // there is a connection, or was until recently
	Queued int    // bytes that wait to be sent

	Sent, Received uint64 // calls, so far
	Usage          []Usage
}

// A Usage is how much of a limit is in use.
type Usage struct {
	Limit     string // a field of Limits, or of actors.Admission
	Used, Max int
}

// Sessions returns the sessions of the vat, in the order of their peers. Unlike Tree, it is quick even if they have many
// entries.
func (v *Vat) Sessions() (all []Session) {
	v.local.Loop.Run(func() {
		for _, s := range v.core.Sessions() {
			x := Session{Peer: transport.VatID(s.Peer()), IsOpen: s.IsOpen()}
			x.Name, _, x.Queued = peers.Actors(s)
			x.Sent, x.Received = s.Calls()
			for _, u := range s.Usage() {
				x.Usage = append(x.Usage, Usage(u))
			}
			x.Usage = append(x.Usage, Usage{"QueueBytes", x.Queued, v.core.Limits().QueueBytes})
			all = append(all, x)
		}
	})
	return all
}

// Entries returns the actors of the session with peer, as Tree does, but at most max of them. The ones with the most waiting
// calls come first.
func (v *Vat) Entries(peer transport.VatID, max int) (all []Node) {
	v.local.Loop.Run(func() {
		for _, s := range v.core.Sessions() {
			if transport.VatID(s.Peer()) == peer {
				all = entries(s, max)
			}
		}
	})
	slices.SortStableFunc(all, func(a, b Node) int { return cmp.Compare(b.Waiting, a.Waiting) })
	all = all[:min(len(all), max)]
	v.nameMethods(all)
	return all
}

// entries returns the entries of s as Nodes, which nameMethods completes. It is called in a turn.
func entries(s *session.Session, max int) (all []Node) {
	for _, e := range s.Entries(max) {
		all = append(all, Node{Kind: e.Kind, Name: e.Name(), State: e.State, Waiting: e.Waiting, method: e.Method})
	}
	return all
}

// An Object describes an object that Spawn has made.
type Object struct {
	Name  string // as in Vat.Tree
	State string // serving, restarting or stopped
	Calls Usage  // calls that run or wait

	// Blocked is how long the running method has kept the next call waiting, in whole seconds. If that is long, the method waits for
	// something without having called Go, and holds up all other calls on the object.
	Blocked time.Duration
}

// Objects yields the objects that Spawn has made, in no order. Unlike Tree, it makes no list of them.
func (v *Vat) Objects() iter.Seq[Object] {
	return func(yield func(Object) bool) {
		for _, h := range v.supervisor.Hosts() {
			state, calls := h.State()
			if !yield(Object{h.Name(), state, Usage{"Admission.Calls", calls, h.Admission().Calls}, h.Blocked()}) {
				return
			}
		}
	}
}
