package session

import (
	"cmp"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// receiveReturn handles a Return: "Message type sent from callee to caller indicating that the call
// has completed."
func (s *Session) receiveReturn(msg *rpc.Message) error {
	q := s.questions.get(msg.ID)
	if q == nil || q.state == questionReturned {
		return fault("Return for question %d, which is not open", msg.ID)
	}
	if q.pipelined != nil && msg.Returns != rpc.Failure && msg.Returns != rpc.Canceled {
		return fault("results of question %d before the Accept that it was pipelined on has returned", msg.ID)
	}
	if q.state == questionFinished {
		msg.Payload = rpc.Payload{Content: msg.Payload.Content, Size: msg.Payload.Size} // the Finish has released the capabilities
	}
	if msg.Payload.IsUnread() {
		q.hasUnread, msg.Returns, msg.Exception = true, rpc.Failure, s.unread(&msg.Payload)
	}
	keepsWatching := q.keepsWatching(msg)
	closes := !keepsWatching && q.closesWith(msg)
	if !closes {
		q.setState(questionReturned)
	}
	q.hold()
	switch {
	case keepsWatching:
	case q.openAccept != nil:
		q.decide(msg)
	case q.pipelined != nil:
		q.failed = cmp.Or(msg.Exception, errCanceled)
	case q.bypassFor != nil && q.state == questionOpen && closes:
		q.lose(cmp.Or(msg.Exception, errHere))
	case q.response == nil && msg.Returns == rpc.Results && len(msg.Payload.Caps) == 0: // as for a Provide
	default:
		q.delayFinish(msg)
		s.returnTo(q.detach(), msg)
	}
	if closes && q.state != questionClosed {
		q.close()
	}
	q.release()
	if msg.ReleaseParamCaps { // not before: the results may name such a capability
		return s.releaseAll(q.params)
	}
	return nil
}

// closesWith reports whether the Return msg also ends the answer of the peer, so that q needs no Finish. The peer may have closed it if no
// capability depends on it.
func (q *question) closesWith(msg *rpc.Message) bool {
	isLast := msg.Returns == rpc.Results || msg.Returns == rpc.Failure || msg.Returns == rpc.Canceled
	return q.state == questionFinished || msg.NoFinishNeeded && isLast && len(msg.Payload.Caps) == 0 && !q.hasUnread
}

// checkReturn returns a fault if msg refers to capabilities or results that it must not.
func (s *Session) checkReturn(msg *rpc.Message) error {
	isElsewhere := msg.Returns == rpc.TakeFromOtherQuestion || msg.Returns == rpc.AwaitFromThirdParty
	if question := s.questions.get(msg.ID); isElsewhere && question != nil && question.isProbe {
		return fault("Return of question %d refers to the results of another call, though the question only follows earlier calls", msg.ID)
	}
	switch msg.Returns {
	case rpc.Results:
		return s.checkCaps(msg.Payload.Caps...)
	case rpc.TakeFromOtherQuestion:
		if answer := s.answers.get(msg.OtherQuestion); answer == nil || answer.kind != answersYourself {
			return fault("Return takes the results of question %d, which does not keep them", msg.OtherQuestion)
		}
	case rpc.AwaitFromThirdParty:
		if !s.has(TailToThird) {
			return fault("Return of question %d awaits a third party, which was not allowed", msg.ID)
		}
		at := msg.Await.By(s.peer)
		if awaited := s.vat.awaits[at]; awaited != nil && awaited.named != "" || s.vat.ended.Reason(at) != nil {
			return fault("a nonce is used for two forwarded calls")
		}
	}
	return nil
}

// returnTo ends response with the result in msg, and releases it.
func (s *Session) returnTo(response *Response, msg *rpc.Message) {
	defer response.Release()
	switch msg.Returns {
	case rpc.Results:
		s.receiveResults(response, takePayload(msg))
	case rpc.Failure:
		response.Fail(msg.Exception)
	case rpc.Canceled:
		response.Fail(errCanceled)
	case rpc.ResultsSentElsewhere: // nobody asked the peer for that
		response.Fail(errElsewhere)
	default:
		s.receiveRedirect(response, msg)
	}
}

// receiveResults gives response the results that the peer has returned.
func (s *Session) receiveResults(response *Response, payload rpc.Payload) {
	if response.state != responseOpen {
		graph.ReleaseAll(s.receiveCaps(payload.Caps))
		s.vat.releaseContent(payload.Content)
		return
	}
	response.setResults(payload.Content, payload.Size, nil)
	if len(payload.Caps) > 0 || len(response.parts) > 0 {
		response.caps = s.switchParts(response, payload.Caps)
	}
	response.end()
}

// switchParts switches the parts of response to what the peer has returned, and returns the capability
// table.
func (s *Session) switchParts(response *Response, table []rpc.Descriptor) []graph.Destination {
	r := results{payload: response.payload, caps: make([]graph.Destination, len(table))}
	var few [4]*graph.Reference
	parts, known := append(few[:0], make([]*graph.Reference, len(table))...), len(response.parts)
	for _, part := range response.parts {
		i := r.index(part.path)
		switch {
		case part.ref.State() == graph.Fixed: // the method had set it before
		case i < 0:
			part.ref.Become(r.at(part.path))
		case parts[i] == nil:
			parts[i] = part.ref
			r.caps[i] = part.ref.Hold()
		default:
			// Two paths lead to one capability. Earlier calls on either went the same way.
			if part.ref.IsUsed() {
				parts[i].MarkUsed()
			}
			part.ref.Become(r.at(part.path))
		}
	}
	for i, desc := range table {
		if parts[i] != nil {
			s.switchRoute(parts[i], desc)
		} else {
			r.caps[i] = s.receiveCap(desc)
		}
	}
	for _, part := range response.parts[known:] { // a descriptor has named one of these results
		if part.ref.State() != graph.Fixed {
			part.ref.Become(r.at(part.path))
		}
	}
	return r.caps
}
