package session

import (
	"cmp"
	"encoding/binary"

	"github.com/vatwork/vatwork/internal/core/mailbox"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/streams"
)

// A two-party peer doesn't mark its stream items, and takes no credit: its window counts bytes. So the first vat on their route
// that knows their method marks the items, and the calls that follow them. From then on they are a stream like any other, except
// that a full mailbox refuses an item, and that the peer can't renew a stream that has failed.
//
// A member that proxies such peers without the schema uses one target for them all. Their accounts keep their streams apart.
//
// Whoever marks them, the peer's own vat keeps the record of a stream, for as long as the peer holds the target. Without the schema,
// it asks the host which calls are items: see stream_doubts.go.

// twoPartyStreams has the streams of two-party peers on one target.
type twoPartyStreams struct {
	base   uint32 // random; 0 before the first item
	latest uint32 // from the account of the latest caller

	record *streams.Stream // only in the peer's own vat; nil before the first item
	doubts []*doubt
}

func (t *target) needStreams() *twoPartyStreams {
	if t.streams == nil {
		t.streams = new(twoPartyStreams)
	}
	return t.streams
}

// id returns the stream of the latest caller.
func (x twoPartyStreams) id() uint32 { return max(x.base+x.latest, 1) }

func (x *twoPartyStreams) needRecord() *streams.Stream {
	if x.record == nil {
		x.record = streams.NewFinal()
	}
	return x.record
}

// link returns l with the items that a call follows. add is streams.Link.Follow or Pass. It leaves out the doubtful calls of except.
func (x *twoPartyStreams) link(l *streams.Link, add func(*streams.Link, *streams.Stream, streams.Caller) *streams.Link, except *doubt) *streams.Link {
	l = add(l, x.record, streams.Caller{})
	for _, d := range x.doubts {
		if d != except {
			l = add(l, d.calls, streams.Caller{})
		}
	}
	return l
}

// MarkTwoParty records that the peer is a standard implementation, whose stream items this vat has to mark.
func (s *Session) MarkTwoParty() { s.isTwoParty = true }

// markStream marks a two-party peer's call on t if it is a stream item, or follows one. sent is the call's context as it has
// arrived. markStream reports whether the call is an item that has arrived unmarked. If the call must not run, it returns the reason.
func (s *Session) markStream(call *Call, sent *rpc.CallContext, t *target) (isItem bool, broken error) {
	if !s.isTwoParty && !s.proxiesTwoParty(sent) || call.IsMessage() || !call.Method.FollowsStreams() || s.vat.cfg.IsStreaming == nil {
		return false, nil
	}
	x := t.last().needStreams()
	isItem, isKnown := s.vat.cfg.IsStreaming(call.Method)
	var link *streams.Link
	if s.isTwoParty {
		if link, broken = s.recordCall(call, t.last(), isItem, isKnown); link == nil {
			return isItem, broken
		}
		call.Caller = call.Caller.WithLink(link)
	}
	if x.base == 0 {
		if !isItem {
			return false, nil
		}
		nonce := s.vat.cfg.NewNonce()
		x.base = max(binary.LittleEndian.Uint32(nonce[:]), 1)
	}
	x.latest = uint32(call.Account())
	var marked rpc.CallContext
	if call.Caller != nil {
		marked = *call.Caller
	}
	marked.Stream, marked.IsStreaming, marked.IsUncredited = x.id(), isItem, isItem
	marked.ContinuesStream = link != nil && link.Continues
	call.Caller = &marked
	return isItem, nil
}

// recordCall links a call of the peer to the stream on t, and adds it if it is an item. The link is nil if the call follows nothing, or
// must not run.
func (s *Session) recordCall(call *Call, t *target, isItem, isKnown bool) (link *streams.Link, broken error) {
	x := t.needStreams()
	if !isKnown {
		isItem, isKnown = s.hearsay[call.Method]
	}
	var own *doubt
	if !isKnown && t.mayReachOtherHost() {
		if own = t.needDoubt(call.Method); own == nil {
			return nil, errTooManyDoubts
		}
	}
	t.askDoubts()
	switch {
	case isItem:
		link, broken = x.needRecord().Next(streams.Caller{})
	case own != nil:
		link, _ = own.calls.Next(streams.Caller{}) // Its failures refuse nothing yet.
		link = x.link(link, (*streams.Link).Follow, own)
	default:
		link = x.link(nil, (*streams.Link).Follow, nil)
	}
	if broken = cmp.Or(broken, link.Refusal()); broken != nil {
		return nil, broken
	}
	if link != nil && link.Kind == streams.OfItem {
		item := new(peerItem)
		item.Begin(link)
		call.Results.observe(item)
	}
	return link, nil
}

// A peerItem is a two-party peer's item in the record of its stream.
type peerItem struct{ streams.Item }

func (x *peerItem) callEnded(failure *rpc.Exception) {
	if failure == nil {
		x.End(nil, nil)
	} else {
		x.End(failure, nil)
	}
}

// linkPassed links a two-party peer's call to the streams on the capabilities in its parameters.
func (s *Session) linkPassed(call *Call, caps []rpc.Descriptor) {
	if !s.isTwoParty || len(caps) == 0 {
		return
	}
	link := call.Caller.StreamLink()
	for i, d := range caps {
		if d.Kind == rpc.ReceiverHosted || d.Kind == rpc.ReceiverAnswer {
			t := s.target(rpc.Target{OnAnswer: d.Kind == rpc.ReceiverAnswer, ID: d.ID, Path: d.Path}).last()
			link = t.needStreams().link(link, func(l *streams.Link, x *streams.Stream, by streams.Caller) *streams.Link { return l.Pass(x, by, i) }, nil)
		}
	}
	if link != call.Caller.StreamLink() {
		call.Caller = call.Caller.WithLink(link)
	}
}

// proxiesTwoParty reports whether the peer may have passed on a two-party peer's call with the context c, and has not marked it.
// A page's call can look the same. That is harmless, because pages mark their items.
func (s *Session) proxiesTwoParty(c *rpc.CallContext) bool {
	if c == nil || c.Account == 0 || c.Stream != 0 || !c.Deadline.IsZero() || c.Originator == nil || !c.Originator.IsProxy {
		return false
	}
	// If the first proxy is an outsider, all of its peers have its account, and one's failure would break the others' streams.
	first, isMember := c.Originator.ID, s.vat.cfg.IsMember
	return s.IsNode() && (first == "" || isMember != nil && isMember(first))
}

// last returns the target that the peer was told to use in place of t, or t.
func (t *target) last() *target {
	for next, ok := t.to.(*target); ok && next.s == t.s; next, ok = t.to.(*target) {
		t = next
	}
	return t
}

// continueStream is called when the peer is told what the promise t is. Its calls on that resolution follow its items on t.
func (t *target) continueStream() {
	last := t.last()
	from, to := t.streams, last.needStreams()
	if last == t {
		return
	}
	if to.base == 0 {
		to.base, to.latest = from.base, from.latest
	} else if from.base != 0 && to.base != from.base {
		if to.record != nil && to.record.IsIdle() { // The host keeps later calls only behind items with the same ID.
			to.base = from.base
		} else {
			t.s.vat.cfg.Streams.Continue(from.id(), max(to.base+from.latest, 1))
		}
	}
	if from.record != nil {
		to.needRecord().Continue(from.record)
	}
	for _, d := range from.doubts {
		d.on = last
	}
	to.doubts, from.doubts = append(to.doubts, from.doubts...), nil
}

// IsUncredited reports whether c is a stream item of a two-party peer.
func (c *Call) IsUncredited() bool { return c.Caller != nil && c.Caller.IsUncredited }

// overhead returns what c counts for in Limits.CallBytes beyond its cost. Nothing else limits the number of uncredited items.
func (c *Call) overhead() int {
	if c.IsUncredited() {
		return mailbox.ItemBytes
	}
	return 0
}
