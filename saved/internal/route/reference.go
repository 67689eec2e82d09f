package route

import (
	"math/rand/v2"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/base/syncutil/lock"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// A target is where a reference leads.
type target struct {
	key     string // of the object; or the token and the holder of a grant
	isGrant bool
}

// A reference is a reconnecting reference to an object. All results of At for one key share it.
type reference struct {
	target
	slot  *slot
	grant *grant // usually nil
	relay *kernel.Relay

	// The slot's mutex guards these.
	withClient ref.Ref // cached by withClientAt while isKept is true
	isKept     bool    // The slot retains the relay for the next call of At: see sweep.
	isUsed     bool    // since the last sweep

	// isLazy is true for a reference that was made for a message, and hasn't been called. It needs no connection.
	isLazy bool
}

// NeedsProbe implements capability.Label: names.Ready waits until a grant is open.
func (x *reference) NeedsProbe() bool { return x.isGrant }

// IsDurable implements capability.Label.
func (*reference) IsDurable() bool { return true }

func (x *reference) address() Address { return Address{x.slot.name, x.key} }

// refAt returns a reference to a target. g is nil unless that is a grant.
func (s *slot) refAt(t target, g *grant) ref.Ref {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return ref.Broken(vat.ErrClosed)
	}
	return s.keepLocked(t, g).relay.Ref()
}

// withClientAt is like refAt, for capnpc-go's code. That gets one client for each key, so a stream continues on the next result of At.
func (s *slot) withClientAt(key string) ref.Ref {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return ref.Broken(vat.ErrClosed)
	}
	x := s.keepLocked(target{key: key}, nil)
	if !x.withClient.IsValid() {
		r := x.relay.Ref()
		defer r.Release()
		x.withClient = kernel.WithClient(s.vat, r)
	}
	return kernel.Copy(x.withClient)
}

// keepLocked finds or creates the reference to a target, and retains its relay.
func (s *slot) keepLocked(t target, g *grant) *reference {
	x := s.references[t]
	switch {
	case x == nil:
		x = s.addLocked(t, g)
	case !x.isKept && !x.relay.Retain():
		x = s.replaceLocked(x, g)
	case x.isLazy && !s.isRecording():
		s.wakeLocked(x)
	}
	x.isKept, x.isUsed = true, true
	return x
}

// replaceLocked is addLocked for a target whose relay nothing refers to anymore. Calls may still wait there for a host. They move to
// the new relay, because the slot connects only that.
func (s *slot) replaceLocked(old *reference, g *grant) *reference {
	s.disconnect(old)
	delete(s.references, old.target)
	x := s.addLocked(old.target, g)
	if !old.relay.IsUnused() {
		next := x.relay.Ref()
		defer next.Release()
		old.relay.Connect(next)
		old.relay.Discard()
	}
	return x
}

// addLocked creates a reference with a retained relay.
func (s *slot) addLocked(t target, g *grant) *reference {
	s.added++
	if s.added > max(sweepEvery, len(s.references)/8) {
		s.sweepLocked()
	}
	if s.called == nil {
		s.called = make(chan struct{}, 1)
		s.onCall, s.onToken = func() { lock.Signal(s.called) }, func() { s.hasTokens.Store(true) }
	}
	x := &reference{target: t, slot: s, grant: g, isLazy: s.isRecording()}
	config := kernel.DurableConfig{HoldWhenLost: true, ReportAs: s.group, Label: x}
	if x.isLazy {
		config.OnWait = func() { go s.wake(x) }
	}
	x.relay = kernel.Of(s.vat).Relays.NewDurable(config)
	x.relay.Drain().OnCall(s.onCall)
	x.relay.Drain().OnToken(s.onToken)
	x.relay.Explain(s.reason(s.why))
	s.references[t] = x
	if !x.isLazy {
		s.wakeLocked(x)
	}
	if !s.isRunning {
		s.isRunning = true
		go s.run()
	}
	return x
}

// wake connects a lazy reference, because a call waits for that.
func (s *slot) wake(x *reference) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if x.isLazy && s.references[x.target] == x {
		s.wakeLocked(x)
	}
}

// wakeLocked connects a reference to the current session, if there is one, and to later ones.
func (s *slot) wakeLocked(x *reference) {
	x.isLazy = false
	if s.session.IsValid() {
		s.connect(x)
	} else if s.bypass.IsValid() {
		s.connectBypass(x)
	}
}

// connect sends the calls of a reference to the object. The first calls are pipelined on the request for the object. The caller holds mu.
func (s *slot) connect(x *reference) {
	if x.grant != nil {
		s.connectGrant(x)
		return
	}
	session := s.session
	x.relay.ConnectResult(session.Open(s.ctx, x.key), session.Ref, func(err error) {
		if exc.IsType(err, exc.Overloaded) {
			go s.reconnect(x, session)
		}
	})
}

// reconnect asks for the object again after an overload. Otherwise calls would fail for the rest of the session.
func (s *slot) reconnect(x *reference, session storeapi.Slot) {
	if !clock.Sleep(s.ctx, lastPause/2+rand.N(lastPause)) {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.session == session && s.references[x.target] == x {
		x.relay.Disconnect()
		s.connect(x)
	}
}

// disconnect releases the object of a reference that nobody uses. The caller holds mu.
func (s *slot) disconnect(x *reference) {
	if x.isLazy {
		return
	}
	x.grant.unfollow()
	x.relay.Discard()
	if s.bypass.IsValid() {
		x.relay.Drain().Bypass(ref.Ref{}, false).Release()
	}
}
