package session

import (
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// Bootstrap returns the bootstrap capability of the peer, on which calls can be made at once. The
// caller must release it.
func (s *Session) Bootstrap() graph.Destination {
	response := s.vat.NewResponse(nil)
	defer response.Release()
	ref := response.At("").(*graph.Reference)
	s.whenOpen(pendingStart{ref: ref, start: func(err error) { s.askBootstrap(response, err) }})
	return ref
}

// askBootstrap sends a Bootstrap for response. If err is not nil, there is no session.
func (s *Session) askBootstrap(response *Response, err error) {
	if response.state == responseClosed {
		return
	}
	if err == nil {
		err = s.roomForQuestion(rpc.Method{})
	}
	if err != nil {
		response.Fail(err)
		return
	}
	question := s.ask(nil)
	question.marks |= isUnawaited
	s.send(rpc.Message{Kind: rpc.Bootstrap, ID: question.id})
	question.carry(response)
}

// receiveBootstrap handles a Bootstrap: "Get the bootstrap interface exported by the remote vat."
func (s *Session) receiveBootstrap(msg *rpc.Message) {
	response := s.newAnswer(msg.ID, answersCall).response
	// Calls on the answer would not be refused. But the Shutdown methods of a stopping peer may have to look up a shard.
	if s.vat.IsRefusing() && s.vat.Drain.peerToken(s.peer) == nil {
		response.Fail(ErrShutdown)
	} else if dest := s.offer(); dest == nil {
		response.Fail(errNoOffer)
	} else {
		response.Return(rpc.Sole{}, 0, []graph.Destination{dest})
	}
}

// offer returns the bootstrap capability for the peer, or nil. As long as the peer holds the capability,
// it gets the same one again: a new object for each Bootstrap would cost too much.
func (s *Session) offer() graph.Destination {
	switch {
	case s.exported[s.offered] != nil:
		return s.offered.Hold()
	case s.vat.cfg.Bootstrap == nil:
		return nil
	}
	dest := s.vat.cfg.Bootstrap(s.peer)
	s.offered = graph.End(dest)
	return dest
}
