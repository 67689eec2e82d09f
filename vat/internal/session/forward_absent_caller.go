package session

import (
	"container/list"
	"iter"
	"slices"
	"time"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// The callee's part of a forwarded call whose caller has no session with this vat. The answer is announced as soon as
// there is one, whichever side has dialed. If the results are ready first, they return through the forwarder.

// connectGrace is how long results wait for a connection that is being made, at most. A firewall may drop the dial, so
// this must be short.
const connectGrace = 200 * time.Millisecond

// strandedAfter is how long the caller and the callee get to connect before the call counts as bound to its forwarder. Only time
// can tell: the callee doesn't know whether the caller is dialing.
const strandedAfter = 2 * time.Second

const maxInvited = 1024 // vats without a session that may connect because of a forwarded call; beyond: the oldest one is forgotten

// An unannounced is a forwarded call that waits for a session with its caller.
type unannounced struct {
	caller     rpc.VatID
	element    *list.Element // in absentCallers.answers
	strandedAt time.Duration // by Core.now

	isUrgent bool // The results don't wait for a connection, because the call might miss a deadline that it meets if proxied.
}

// absentCallers is the state of a vat for such calls.
type absentCallers struct {
	answers map[rpc.VatID]*list.List // of *answer, by caller, oldest first
	places  map[*answer]unannounced

	graceUntil time.Duration // when the latest grace period ends, by Core.now
	strandedAt time.Duration // when the latest call becomes stranded; the clock has to run until then

	// Either end of a forwarded call may dial the other one, and may arrive after the call has ended. It is still
	// admitted: after a refusal, its handoffs would avoid this vat for Limits.Unreached.
	invited []invitation
}

type invitation struct{ peer, forwarder rpc.VatID }

// connectWait is the state of a connecting session for which answers wait.
type connectWait struct {
	graceDeadline int // key in Core.deadlines, or 0
	isGraceOver   bool
}

// awaitCaller announces the call a to the caller that msg names, now or when that session opens.
func (a *answer) awaitCaller(msg *rpc.Message) {
	v, id := a.s.vat, msg.Await.Recipient
	var caller *Session
	if v.hasRoomForSession(id) {
		caller = v.Session(id)
		caller.AddAddresses(msg.Await.Addresses)
		if caller.isResponsive() {
			a.Receive(msgAnnounce{caller, true})
			return
		}
	}
	all := v.absent.answers[id]
	if all == nil {
		all = list.New()
		v.absent.answers[id] = all
	}
	isUrgent := msg.Caller != nil && msg.Caller.Originator != nil && !msg.Caller.Deadline.IsZero()
	v.absent.strandedAt = v.now + strandedAfter
	a.response.answer, v.absent.places[a] = a, unannounced{id, all.PushBack(a), v.absent.strandedAt, isUrgent} // all at once, in case the turn fails
	v.absent.invite(invitation{id, a.s.peer})
	if caller == nil {
		return
	}
	caller.refer(a.s)
	if caller.connectWait.graceDeadline == 0 && !caller.hasEnded() {
		v.absent.graceUntil = v.now + connectGrace
		caller.connectWait.graceDeadline = v.await("", connectGrace, func() {
			caller.connectWait.isGraceOver = true
			caller.answerWaiting()
		})
	}
}

// StrandedAnswers yields the ids and results of the running calls that the peer has forwarded, and whose callers haven't
// connected in time. They depend on the peer as proxied calls do.
func (s *Session) StrandedAnswers() iter.Seq2[uint32, *Response] {
	return func(yield func(uint32, *Response) bool) {
		for a, place := range s.vat.absent.places {
			if a.s == s && a.response.state == responseOpen && place.strandedAt <= s.vat.now && !yield(a.id, a.response) {
				return
			}
		}
	}
}

// NeedsFastTicks reports whether a wait of much less than a second may be under way.
func (v *Core) NeedsFastTicks() bool {
	return len(v.absent.answers) > 0 && len(v.deadlines) > 0 && v.now < v.absent.graceUntil
}

func (x *absentCallers) invite(i invitation) {
	if !slices.Contains(x.invited, i) {
		x.invited = append(x.invited[max(len(x.invited)+1-maxInvited, 0):], i)
	}
}

// ForwardersFor returns the vats that have forwarded calls between this vat and peer, since their last session.
func (v *Core) ForwardersFor(peer rpc.VatID) (all []rpc.VatID) {
	for _, i := range v.absent.invited {
		if i.peer == peer {
			all = append(all, i.forwarder)
		}
	}
	return all
}

// answerWaiting continues the calls that wait for s, which has opened, has ended, or takes too long to connect.
func (s *Session) answerWaiting() {
	absent := &s.vat.absent
	delete(s.vat.deadlines, s.connectWait.graceDeadline)
	if s.isResponsive() {
		absent.invited = slices.DeleteFunc(absent.invited, func(i invitation) bool { return i.peer == s.peer })
	}
	all := absent.answers[s.peer]
	if all == nil {
		return
	}
	for e := all.Front(); e != nil; {
		a := e.Value.(*answer)
		if e = e.Next(); s.isResponsive() && a.state == answerUnannounced {
			a.Receive(msgAnnounce{s, true})
		} else {
			a.relayIfReady()
		}
	}
}

// relayIfReady sends the results of a through the forwarder, if they wait for a caller that isn't about to connect.
func (a *answer) relayIfReady() {
	if a.state != answerUnannounced || a.response.state == responseOpen {
		return
	}
	v := a.s.vat
	place := v.absent.places[a]
	if s := v.sessions[place.caller]; s == nil || s.hasEnded() || s.silence.why != nil || s.connectWait.graceDeadline == 0 || s.connectWait.isGraceOver || place.isUrgent {
		a.Receive(msgAnnounce{isConnected: false})
	}
}

// stopAwaitingCaller removes a from absentCallers, if it is listed there.
func (a *answer) stopAwaitingCaller() {
	absent := &a.s.vat.absent
	x := absent.places[a]
	if all := absent.answers[x.caller]; all != nil {
		if all.Remove(x.element); all.Len() == 0 {
			delete(absent.answers, x.caller)
		}
	}
	delete(absent.places, a)
}
