package session

import (
	"time"

	"github.com/vatwork/vatwork/vat/internal/graph"
)

// A derivation is the promise of a gate, for a capability that may be in another vat. It resolves once the place of the gate is known:
//
//   - While the target holds calls, so does the derivation. They would wait behind a gate, too.
//   - When the target leads to a member, the gate is requested there, even if the call that returns the target is still open. So a
//     pipelined chain takes no extra hop.
//   - If that member finds that a third vat hosts the target, it has the parent adopt it, and drops out of the route. Both wait until the
//     target has settled. Meanwhile calls cross an interim gate, because the target may settle only after them, as in an upload.
//
// The new gate is requested behind all earlier calls on the target, so the order needs no embargo.
type derivation struct {
	membrane *Membrane         // held until the promise is resolved
	ref      *graph.Reference  // owned
	target   graph.Destination // held until the promise is resolved, and nil afterward
	awaited  *graph.Reference  // notifies the derivation when it moves; may be nil
	interim  graph.Destination // held; may be nil
	from     *Session          // see Membrane.wrap
	returner *Session          // see Membrane.Adopt; usually nil
	began    time.Duration     // see Membrane.now

	isCallback  bool // The target is a holder's, so the gate stays here. Waiting for the target keeps its identity.
	awaitsRoute bool // awaited counts in derivations.unrouted
}

// derivations is the part of a Core that advances derivations at the end of a turn.
type derivations struct {
	unrouted map[*graph.Reference]int // busy references, with the number of derivations that wait for their route
	passing  []*derivation            // have an interim gate, and have got a call

	callbackGates int // of all membranes; see Session.branchCallbacks
}

// mayBranch reports whether the gate for dest may belong in another vat. from is as for wrap.
func (m *Membrane) mayBranch(dest graph.Destination, from *Session) bool {
	if m.Branches == nil || m.err != nil || from != nil && !from.has(Handoff) {
		return false
	}
	if m.Parent != nil {
		return m.mayLeave(dest)
	}
	switch last := graph.End(dest).(type) {
	case *graph.Reference:
		return true
	case *remote:
		return last.s.takesBranches()
	}
	return false
}

// A RelayHost is the Host of an object that forwards its calls.
type RelayHost interface {
	// StaysHere reports whether the calls always go to an object of this vat, and are bound to nothing on the way.
	StaysHere() bool
}

// mayLeave reports whether the calls on dest may continue in another vat, also behind a relay or another membrane's gate. A branch doesn't
// check those, because they would then depend on one more vat.
func (m *Membrane) mayLeave(dest graph.Destination) bool {
	if g, ok := graph.End(dest).(*gate); ok && g.membrane == m {
		return false
	}
	switch last := Behind(dest, nil).(type) {
	case *remote, *graph.Reference:
		return true
	case *Object:
		relay, ok := last.Host.(RelayHost)
		return ok && !relay.StaysHere()
	}
	return false
}

// hasDerived reports whether the route from dest leads through a derivation of m, whose gate checks all that a new one would.
func (m *Membrane) hasDerived(dest graph.Destination, isCallback bool) bool {
	for {
		switch x := dest.(type) {
		case *graph.Reference:
			if d, ok := x.Owner().(*derivation); ok {
				return d.membrane == m && (isCallback || !d.isCallback)
			}
			dest = x.Via()
		case graph.Passage:
			dest = x.Next()
		default:
			return false
		}
	}
}

// derive returns a promise of the gate for dest. It borrows dest. The caller must release the result.
func (m *Membrane) derive(dest graph.Destination, isCallback bool, from, returner *Session) graph.Destination {
	if from != nil && !from.load.share.Take(gateBytes) {
		return &graph.Broken{Err: from.overShare("narrowed references")}
	}
	d := &derivation{membrane: m, target: dest.Hold(), from: from, returner: returner, isCallback: isCallback, began: m.now()}
	d.ref = m.vat.graph.NewReference(d)
	if m.deriving == nil {
		m.deriving = map[*derivation]struct{}{}
	}
	m.deriving[d] = struct{}{}
	m.holds++
	promise := d.ref.Hold()
	d.Moved(nil)
	return promise
}

// Moved implements graph.Watcher.
func (d *derivation) Moved(*graph.Reference) {
	if d.target == nil {
		return
	}
	d.ref.Hold()
	defer d.ref.Release()
	d.unwatch()
	graph.PickUp(d.target)
	if promise := d.unsettled(); promise != nil {
		retrieve(promise) // Otherwise this vat would never learn what it is.
	}
	if d.target == nil {
		return
	}
	busy := graph.Busy(d.target)
	if g, ok := d.interim.(*gate); ok && busy == nil && g.queue != nil {
		busy = graph.Busy(g.queue)
	}
	switch promise := d.unsettled(); {
	case pendingAt(Awaited(d.target)) != nil: // Awaited has given up.
		d.resolve(&graph.Broken{Err: ErrCircle})
	case busy != nil:
		d.watch(busy, true)
		if inner := pendingAt(busy); inner != nil && inner.interim != nil {
			d.beginPassing()
		}
	case promise != nil:
		d.watch(promise, false)
		d.beginPassing()
	default:
		d.resolve(d.place())
	}
}

// unsettled returns the promise at a peer that has to resolve before the gate can be placed, or nil.
func (d *derivation) unsettled() *graph.Reference {
	promise, ok := graph.End(d.target).(*graph.Reference)
	if !ok || promise.State() != graph.AtPeer {
		return nil
	}
	at := promise.Via().(*remote)
	isAccept := at.q != nil && at.q.openAccept != nil // The host may refuse it.
	if d.membrane.Parent != nil || at.s.takesBranches() && (isAccept || d.returner != nil) {
		return promise
	}
	return nil
}

// place returns the gate. The caller must release it.
func (d *derivation) place() graph.Destination {
	m, host := d.membrane, HostOf(d.target)
	r, isSettled := graph.End(d.target).(*remote)
	isDirect := !isSettled || r.stopped == nil && r.failed == nil
	isElsewhere := host != nil && host != d.returner && isDirect && host.takesBranches()
	if m.Parent != nil {
		isElsewhere = m.mayLeave(d.target)
	}
	if isElsewhere && !d.isCallback && m.err == nil {
		if gate := m.Branches.Gate(host, d.target, false); gate != nil {
			return gate
		}
	}
	return m.gateHere(d.target, d.isCallback, d.from)
}

// watch waits until ref is resolved or, with awaitsRoute, leads to a peer.
func (d *derivation) watch(ref *graph.Reference, awaitsRoute bool) {
	d.awaited, d.awaitsRoute = ref, awaitsRoute
	ref.Watch(d)
	if v := d.membrane.vat; d.awaitsRoute {
		if v.unrouted == nil {
			v.unrouted = map[*graph.Reference]int{}
		}
		v.unrouted[ref]++
	}
}

func (d *derivation) unwatch() {
	ref := d.awaited
	if ref == nil {
		return
	}
	d.awaited = nil
	ref.Unwatch(d)
	if all := d.membrane.vat.unrouted; d.awaitsRoute {
		if all[ref]--; all[ref] <= 0 {
			delete(all, ref)
		}
	}
}

// beginPassing lets calls cross an interim gate, from the end of the turn on.
func (d *derivation) beginPassing() {
	if d.interim == nil {
		d.interim = d.membrane.gateHere(d.target, d.isCallback, d.from)
		d.passLater()
		d.ref.Notify() // for the derivations of other membranes
	}
}

// passLater is called when a call is about to wait at d, which may be nil.
func (d *derivation) passLater() {
	if d != nil && d.interim != nil {
		v := d.membrane.vat
		v.passing = append(v.passing, d)
	}
}

// pass sends the waiting calls to the interim gate.
func (d *derivation) pass() {
	if d.target == nil {
		return
	}
	d.ref.Changing()
	d.ref.Hold()
	defer d.ref.Release()
	defer d.drain()()
	for _, call := range WaitingAt(d.ref) {
		if d.interim != nil { // Otherwise the queue has followed the resolution.
			call.Divert(d.interim)
		}
	}
}

// advanceDerivations does what derivations have left for the end of the turn, and reports whether there was anything.
func (v *Core) advanceDerivations() (hasAdvanced bool) {
	for i := 0; i < len(v.graph.Changed) && len(v.unrouted) > 0; i++ {
		if ref := v.graph.Changed[i]; ref.State() == graph.AtPeer && v.unrouted[ref] > 0 {
			delete(v.unrouted, ref)
			ref.Notify()
			hasAdvanced = true
		}
	}
	passing := v.passing
	v.passing = nil
	for _, d := range passing {
		d.pass()
	}
	return hasAdvanced || len(passing) > 0
}

// resolve takes ownership of gate.
func (d *derivation) resolve(gate graph.Destination) {
	if d.target == nil {
		gate.Release()
		return
	}
	defer d.end()()
	defer d.drain()()
	d.ref.Become(gate)
}

// drain gives the calls that cross the membrane the time of d, until done is called.
func (d *derivation) drain() (done func()) {
	m, outer := d.membrane, d.membrane.draining
	m.draining = d
	return func() { m.draining = outer }
}

// end stops waiting for the target, and returns a function that releases what was held for that.
func (d *derivation) end() (release func()) {
	d.unwatch()
	if d.from != nil {
		d.from.load.share.Add(-gateBytes)
	}
	target, interim := d.target, d.interim
	d.target, d.interim, d.from, d.returner = nil, nil, nil, nil
	delete(d.membrane.deriving, d)
	return func() {
		if interim != nil {
			interim.Release()
		}
		target.Release()
		d.membrane.Release()
	}
}

// Unused implements graph.Owner.
func (d *derivation) Unused() {
	if d.target != nil {
		defer d.end()()
	}
	d.ref.Disown()
}

// pendingAt returns the unresolved derivation whose promise dest is, or nil.
func pendingAt(dest graph.Destination) *derivation {
	if ref, ok := dest.(*graph.Reference); ok {
		if d, ok := ref.Owner().(*derivation); ok && d.target != nil {
			return d
		}
	}
	return nil
}

// Awaited is like Behind, but also continues behind the promises of gates.
func Awaited(dest graph.Destination) graph.Destination {
	last := Behind(dest, nil)
	for range MaxRelays {
		d := pendingAt(last)
		if d == nil {
			break
		}
		last = Behind(d.target, nil)
	}
	return last
}
