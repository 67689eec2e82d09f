package shutdown

import (
	"encoding/binary"
	"errors"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// This file converts the parameters and results of rpc.DrainStatus. All IDs are those of the caller's questions.

// A statusRequest is the parameters of rpc.DrainStatus.
type statusRequest struct {
	isThorough    bool // Follow tail calls, and ask the next vat as for a stopping caller.
	listsStranded bool // List the long-lived calls among Session.StrandedAnswers, as finite until they are flushed.
	flushes       bool // Flush them. The caller doesn't wait for values that are published later.

	ending []uint32 // End the subscriptions of these calls.
	passed []uint32 // Those of them whose subscribers still answer: see Session.EndingPassed.
}

// A statusReply is the results of rpc.DrainStatus.
type statusReply struct {
	count       uint64 // The work that a stopping callee has admitted, or busy. It is 0 if the callee isn't stopping.
	hasAccepted bool   // A stopping callee has calls of the class stop.Work.
	dropped     uint32 // The number of values that the ended subscriptions have lost.

	longLived  []uint32 // These methods run until the caller cancels them.
	unbegun    []uint32 // These haven't begun, and so get the caller's drain token.
	finite     []uint32 // These long-lived methods are delivering a backlog, or the rest of a closed topic.
	subscribed []uint32 // These long-lived methods run on only because they have subscribed to a topic.
}

const idBytes = 4 // in a list, which is a Data of little-endian UInt32s

// encode returns the parameters, or nil if the request needs none. The caller owns them.
func (r statusRequest) encode() *wire.Content {
	size := capnp.ObjectSize{DataSize: 8}
	switch {
	case r.listsStranded || len(r.ending) > 0:
		size.PointerCount = 2
	case !r.isThorough: // There is nothing to flush either.
		return nil
	}
	content, s, err := wire.NewContentFor(size, idBytes*(len(r.ending)+len(r.passed)))
	if err != nil {
		return nil
	}
	params := vatnet.NoOp_drainStatus_Params(s)
	params.SetIsThorough(r.isThorough)
	params.SetListsStranded(r.listsStranded)
	params.SetFlushes(r.flushes)
	if size.PointerCount > 0 { // The message has room for the lists.
		_ = params.SetEnding(encodeIDs(r.ending))
		_ = params.SetPassed(encodeIDs(r.passed))
	}
	return content
}

// decodeStatusRequest reads the parameters, which may be missing.
func decodeStatusRequest(content rpc.Content) statusRequest {
	c, ok := content.(*wire.Content)
	if !ok {
		return statusRequest{}
	}
	root, _ := c.Message().Root()
	params := vatnet.NoOp_drainStatus_Params(root.Struct())
	return statusRequest{
		isThorough:    params.IsThorough(),
		listsStranded: params.ListsStranded(),
		flushes:       params.Flushes(),
		ending:        decodeIDs(params.Ending()),
		passed:        decodeIDs(params.Passed()),
	}
}

// encode returns the results. The caller owns them.
func (r statusReply) encode() (*wire.Content, error) {
	ids := len(r.longLived) + len(r.unbegun) + len(r.finite) + len(r.subscribed)
	content, s, err := wire.NewContentFor(capnp.ObjectSize{DataSize: 16, PointerCount: 4}, idBytes*ids)
	if err != nil {
		return nil, err
	}
	results := vatnet.NoOp_drainStatus_Results(s)
	results.SetCount(r.count)
	results.SetHasAccepted(r.hasAccepted)
	results.SetDropped(r.dropped)
	return content, errors.Join(
		results.SetLongLived(encodeIDs(r.longLived)),
		results.SetUnbegun(encodeIDs(r.unbegun)),
		results.SetFinite(encodeIDs(r.finite)),
		results.SetSubscribed(encodeIDs(r.subscribed)),
	)
}

// decodeStatusReply reads the results, which are empty if the call has failed.
func decodeStatusReply(s capnp.Struct) statusReply {
	results := vatnet.NoOp_drainStatus_Results(s)
	return statusReply{
		count:       results.Count(),
		hasAccepted: results.HasAccepted(),
		dropped:     results.Dropped(),
		longLived:   decodeIDs(results.LongLived()),
		unbegun:     decodeIDs(results.Unbegun()),
		finite:      decodeIDs(results.Finite()),
		subscribed:  decodeIDs(results.Subscribed()),
	}
}

// encodeIDs returns nil for an empty list, which so stays a null pointer.
func encodeIDs(ids []uint32) (data []byte) {
	for _, id := range ids {
		data = binary.LittleEndian.AppendUint32(data, id)
	}
	return data
}

// decodeIDs reads a list. It ignores a malformed pointer, and an incomplete last ID.
func decodeIDs(data []byte, _ error) (ids []uint32) {
	for ; len(data) >= idBytes; data = data[idBytes:] {
		ids = append(ids, binary.LittleEndian.Uint32(data))
	}
	return ids
}
