package driver

import (
	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A watchCall is the one call of Watched.untilBroken for all watches of an object, so that Limits.Watches counts objects.
// It lasts as long as it has watches, and belongs to the loop.
type watchCall struct {
	e        *Driver
	end      graph.Destination // its key in lossWatches.calls; not held
	response *session.Response
	watches  []*lossWatch
}

// join adds w to the open call on its object, or makes one.
func (w *lossWatch) join() {
	end, calls := graph.End(w.to), w.e.losses.calls
	c := calls[end]
	isNew := c == nil || c.response.Failure() != nil
	if isNew {
		c = &watchCall{e: w.e, end: end}
		c.response = w.e.Core.NewResponse(c)
		calls[end] = c
	}
	w.call, w.index = c, len(c.watches)
	c.watches = append(c.watches, w)
	if isNew {
		w.to.Put(&session.Call{Method: rpc.Method{Interface: vatnet.Watched_TypeID}, Results: c.response})
	}
}

// leave takes w out of its call, if it has one. The last watch to leave cancels the call.
func (w *lossWatch) leave() {
	c := w.call
	if c == nil {
		return
	}
	w.call = nil
	last := len(c.watches) - 1
	c.watches[w.index] = c.watches[last]
	c.watches[w.index].index = w.index
	c.watches[last] = nil
	c.watches = c.watches[:last]
	if last == 0 {
		c.unlist()
		c.response.Forget()
	}
}

// unlist keeps further watches from joining c.
func (c *watchCall) unlist() {
	if calls := c.e.losses.calls; calls[c.end] == c {
		delete(calls, c.end)
	}
}

// Returned implements Caller.
func (c *watchCall) Returned() turns.Task {
	failure := c.response.Failure()
	c.unlist()
	for len(c.watches) > 0 {
		w := c.watches[0]
		w.leave()
		w.returned(failure)
	}
	return nil
}

// Fail implements Caller.
func (c *watchCall) Fail(err error) {
	for len(c.watches) > 0 {
		w := c.watches[0]
		w.leave()
		w.end(err)
	}
}
