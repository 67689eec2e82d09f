package rpc

import (
	"cmp"
	"fmt"

	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/streams"
)

// WithLink returns c with the marks of l. c, l and the result may be nil.
func (c *CallContext) WithLink(l *streams.Link) *CallContext {
	if l == nil {
		return c
	}
	var marked CallContext
	if c != nil {
		marked = *c
	}
	marked.Link = l
	switch {
	case l.Kind == streams.OfMessage:
		marked.IsStreaming, marked.Behind = true, l.ID
	case l.ID != 0:
		marked.IsStreaming, marked.Stream, marked.ContinuesStream = l.Kind == streams.OfItem, l.ID, l.Continues
	}
	return &marked
}

// SetMarks gives c, which is new, what from says about streams and one-way messages.
func (c *CallContext) SetMarks(from *CallContext) {
	c.Stream, c.IsStreaming, c.ContinuesStream, c.Behind, c.Link = from.Stream, from.IsStreaming, from.ContinuesStream, from.Behind, from.Link
}

// WithoutLink returns c for a call that continues c's call from another object or vat. c and the result may be nil.
func (c *CallContext) WithoutLink() *CallContext {
	if c.StreamLink() == nil {
		return c
	}
	next := *c
	next.Link = nil
	return &next
}

// StreamLink returns c.Link, or nil if c is.
func (c *CallContext) StreamLink() *streams.Link {
	if c == nil {
		return nil
	}
	return c.Link
}

// IsItem reports whether c, which may be nil, is that of a stream item.
func (c *CallContext) IsItem() bool { return c != nil && c.IsStreaming && c.Stream != 0 }

// Continues reports whether c, which may be nil, follows earlier items of the stream OrderedBy.
func (c *CallContext) Continues() bool { return c != nil && (c.ContinuesStream || c.Behind != 0) }

// OrderedBy returns the stream whose order the call has to keep, or 0. c may be nil.
func (c *CallContext) OrderedBy() uint32 {
	if c == nil {
		return 0
	}
	return cmp.Or(c.Stream, c.Behind)
}

// Barrier is capability.Barrier. As a one-way message, it makes a pool finish its stream items before it begins later calls.
var Barrier = Method{Interface: capability.Barrier.InterfaceID, Ordinal: capability.Barrier.MethodID}

// Withdraw is capability.Withdraw.
var Withdraw = Method{Interface: capability.Withdraw.InterfaceID, Ordinal: capability.Withdraw.MethodID}

// Unsubscribe ends the subscriptions that were made with the same Message.Route. It waits in the mailbox behind them.
var Unsubscribe = Method{Interface: builtin.Left}

// AskStreaming is the method vatnet.Described.isStreaming. It succeeds if the method in its context is declared "-> stream": see
// AboutMethod.
var AskStreaming = Method{Interface: builtin.Described, Ordinal: 2}

const (
	methodKey    = "vatwork-method"
	methodFormat = "%x.%d"
)

// AboutMethod returns the context for a call of AskStreaming.
func AboutMethod(m Method) *CallContext {
	return &CallContext{Metadata: []string{methodKey, fmt.Sprintf(methodFormat, m.Interface, m.Ordinal)}}
}

// AskedMethod undoes AboutMethod. c may be nil.
func (c *CallContext) AskedMethod() (m Method, ok bool) {
	if c == nil {
		return m, false
	}
	i := IndexOfKey(c.Metadata, methodKey)
	if i < 0 {
		return m, false
	}
	_, err := fmt.Sscanf(c.Metadata[i+1], methodFormat, &m.Interface, &m.Ordinal)
	return m, err == nil
}
