package flow

import (
	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/internal/mailbox"
	"github.com/vatwork/vatwork/vat/internal/batch"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// An object of a web page has a small limit in bytes, which counts only the one-way messages that haven't been written to the page.
// So a lane that runs short of bytes asks its receiver to say when the earlier messages are written, and then takes their bytes
// back. They keep their place in the count until the page has answered them.

// AskWritten is the method of vatnet.Serving for that question.
var AskWritten = rpc.Method{Interface: capability.Serving.ID(), Ordinal: capability.WrittenMethod}

// BytesPerRef is what a written message still counts for with each of its references, which the page holds.
const BytesPerRef = 8

// A writtenState says whether a lane may call AskWritten.
type writtenState uint8

const (
	mayAskWritten writtenState = iota
	askingWritten
	neverWritten // The receiver belongs to no page, or its vat is of an earlier release.
)

// askWritten calls AskWritten if half of the lane's bytes are in use, and the answer could return some.
func (l *Lane) askWritten(r Route) {
	if l.written != mayAskWritten || !r.IsFinal() || l.Local == nil && (l.peer == nil || !l.peer.TellsMailboxLimits()) {
		return
	}
	if used, limit := l.Credit.Usage(); used.Bytes < limit.Bytes/2 {
		return
	}
	var earlier []*Charge
	for e := l.charges.Back(); e != nil && !e.Value.(*Charge).isWritten; e = e.Prev() {
		if c := e.Value.(*Charge); c.IsOneWay {
			earlier = append(earlier, c)
		}
	}
	if len(earlier) == 0 {
		return
	}
	l.written = askingWritten
	receiver := r.Receiver.Hold()
	l.lanes.Driver.Put(receiver, AskWritten, nil, func(results capnp.Struct, _ error) turns.Task {
		defer receiver.Release()
		answer := capability.ReadWritten(results)
		if !answer.IsWritten {
			l.written = neverWritten
			return nil
		}
		for _, c := range earlier {
			c.returnBytes(answer.IsUncounted)
		}
		l.written = mayAskWritten
		l.askWritten(RouteOf(receiver))
		return nil
	})
}

// returnBytes returns the bytes of a written charge to its lane. If isUncounted is true, the peer's limits don't count them
// either. Both vats keep the memory of small messages, which may be part of a batch.
func (c *Charge) returnBytes(isUncounted bool) {
	if c.isOver {
		return
	}
	n := mailbox.Amount{Bytes: max(c.Amount.Bytes-BytesPerRef*c.Refs, 0)}
	if isUncounted && c.Trunk != nil && c.Amount.Count == 1 && c.Amount.Bytes > batch.MaxMessageBytes {
		c.SetCost(c.Cost - n.Bytes)
	}
	c.isWritten, c.Amount.Bytes = true, c.Amount.Bytes-n.Bytes
	c.seat.lane.Credit.Give(n)
	if shared := c.bond.lane; shared != nil {
		shared.Credit.Give(n)
	}
}
