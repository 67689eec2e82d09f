package session

import (
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// The host's part of a handoff. Package provision brings the messages of the introducer and those of the recipient together.

// receiveProvide handles a Provide: "Message type sent to indicate that the sender wishes to make a
// particular capability implemented by the receiver available to a third party for direct access".
func (s *Session) receiveProvide(msg *rpc.Message) {
	s.noteIntroduction(msg.Await.Recipient, msg.Await.IsGuest)
	provided := s.target(msg.Target).forPeer() // first: a Provide must not find its own answer
	s.newAnswer(msg.ID, answersProvide).Receive(msgProvide{msg.Await, provided})
}

// provide makes export available to the recipient, until a is finished. If the provision is refused, a Provide returns
// the exception. A call with kept results cannot: it has already returned.
func (a *answer) provide(at rpc.Introduction, recipient rpc.VatID, export *target) {
	session, provisions := a.s, a.s.vat.provisions
	var err *rpc.Exception
	if provisions.IsProvided(at) {
		err = errNonceUsed
	} else if limit := session.vat.cfg.Limits.Provisions; session.load.provisionsHere >= limit && recipient != session.peer { // see retrieve
		err = session.vat.Overloaded("Provisions", limit, "capabilities that one vat provides to others")
		provisions.Withdraw(at, err) // the recipient continues through its vine
		if limited := session.vat.cfg.Limited; limited != nil {
			limited(recipient, session.vat.cfg.ID)
		}
	}
	if err != nil {
		if a.state == answerOpen {
			a.send(rpc.Message{Returns: rpc.Failure, Exception: err})
		}
		return
	}
	session.load.provisionsHere++
	a.provided = append(a.provided, at) // first: if the turn fails, the end of a withdraws the provision
	export.Hold()
	provisions.Provide(at, recipient, export, func() { a.Receive(msgClaimed{}) })
}

// lostIntroducer returns why capabilities that the peer provided, or was going to provide, cannot
// be picked up.
func (s *Session) lostIntroducer() *rpc.Exception {
	if !s.hasEnded() {
		return errWithdrawn
	}
	return rpc.Disconnect("the introducer %s is lost: %v", s.name(), s.err).Lost(s.peer)
}

// IntroducersOf returns the vats whose provisions here wait for recipient.
func (v *Core) IntroducersOf(recipient rpc.VatID) []rpc.VatID {
	return v.provisions.IntroducersOf(recipient)
}

// Deliver implements provision.Accepter.
func (a *answer) Deliver(capability graph.Destination) {
	a.s.load.accepts--
	a.reportDelivered(capability) // first: Return may free a
	a.response.Return(rpc.Sole{}, 0, []graph.Destination{capability})
}

// reportDelivered calls Config.Delivered for a capability in the results of an Accept or a third-party answer.
func (a *answer) reportDelivered(capability graph.Destination) {
	_, isBroken := capability.(*graph.Broken)
	isForwarded := a.kind == answersForwarded
	isRelayed := isForwarded && a.introduction.Introducer == a.s.peer
	if report := a.s.vat.cfg.Delivered; report != nil && !isBroken && !isRelayed {
		report(a.introduction, a.s.peer, capability, isForwarded)
	}
}

// Refuse implements provision.Accepter. The peer then resends the calls that it pipelined on the Accept.
func (a *answer) Refuse(err error) {
	a.s.load.accepts--
	a.response.Fail(err)
}

// cancelAccept forgets the Accept that a answers, if there is one, because nobody needs the capability any more. The
// peer may have finished the Accept long before. Messages that it pipelined on the Accept, such as calls or a Provide
// for another vat, kept the answer alive.
func (a *answer) cancelAccept() {
	if a != nil && a.kind == answersAccept {
		a.s.load.accepts--
		a.s.vat.provisions.Forget(a.introduction, a)
	}
}
