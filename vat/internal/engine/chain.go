package engine

import (
	"context"
	"errors"
	"math"
	"runtime"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/pool"
	"github.com/vatwork/vatwork/vat/internal/batch"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A chain is a batch of calls that their caller would otherwise make one after the other, until one fails. The receiver's
// vat does that for it: it admits each call when the previous one has succeeded. So the object sees the same calls in the
// same way, without the round trips between them. The receiver may stop after any call, and the caller resends the rest.
// This file has the caller's part, and chained.go the receiver's.

const (
	MaxChainCalls = 64                     // backlogged values that a Topic sends to a subscriber at once; beyond: they wait for the next round trip
	maxChainBytes = 2 << 10                // bytes of those values; beyond: the same
	chainAckTime  = 100 * time.Millisecond // how long a subscriber takes such values before its vat acknowledges them; beyond: the rest is sent again

	chainPause = 256 // single calls between a refused chain and the next attempt
)

// A Chainer makes chains of the calls of one function. It belongs to one goroutine.
type Chainer struct {
	ctx        context.Context // of the calls
	collecting context.Context // ctx with the option that leads a call to Collect; nil before the first chain
	pause      int             // calls to go before the next chain

	isGenerated bool // The function is a generated method, which does nothing but return the result of ref.Run.

	// The chain that is being collected:
	first    *Call // carries it
	messages batch.Messages
	count    int
}

// NewChainer returns a Chainer for calls with ctx, which must have no deadline.
func NewChainer(ctx context.Context) Chainer {
	if callctx.OptionsOf(ctx).Chainer != nil { // The function of another Chainer has passed its context on.
		ctx = callctx.WithOptions(ctx, func(o *callctx.Options) { o.Chainer = nil })
	}
	return Chainer{ctx: ctx}
}

// CallChained calls f with first, and returns how many values f has taken without an error. That is 1, unless f is a
// generated method of a reference: then the values from more can follow in the same chain. Any other function might act
// on a result that isn't there yet, so it is called as usual.
func CallChained[T any](ch *Chainer, f func(context.Context, T) error, first T, more func() []T) (taken int, err error) {
	if ch.pause > 0 {
		ch.pause--
		return 1, f(ch.ctx, first)
	}
	if ch.collecting == nil {
		ch.collecting = callctx.WithOptions(ch.ctx, func(o *callctx.Options) { o.Chainer = ch })
	}
	if err := f(ch.collecting, first); ch.first == nil { // f has made its call.
		if !ch.isGenerated {
			ch.pause = math.MaxInt
		}
		return 1, err
	}
	for i, value := range more() {
		if _ = f(ch.collecting, value); ch.count != i+2 || len(ch.messages) >= maxChainBytes {
			break
		}
	}
	if taken, err = ch.send(); taken > 0 || err != nil {
		return taken, err
	}
	ch.pause = chainPause
	return 1, f(ch.ctx, first)
}

// Collect is called by ref.Run. It reports true if c is part of a chain, or has to wait for the next one. Then c has ended.
func (c *Call) Collect() bool {
	ch, _ := c.options.Chainer.(*Chainer)
	if ch == nil {
		return false
	}
	if !ch.isGenerated {
		if !isCalledByChainer() { // Then c may be on any goroutine.
			return false
		}
		ch.isGenerated = true
	}
	c.ctx, c.options = ch.ctx, callctx.OptionsOf(ch.ctx)
	content := c.paramContent()
	isSmall := c.params.Err == nil && len(c.params.Refs) == 0 && len(content.Segment()) <= batch.MaxMessageBytes
	if ch.first == nil {
		if !isSmall || !c.mayChain() {
			return false
		}
		ch.first, ch.messages = c, pool.Bytes(2 * maxChainBytes)[:0]
	}
	if isSmall && c.to == ch.first.to && c.method == ch.first.method {
		ch.messages = ch.messages.Add(rpc.Method{Interface: c.method.InterfaceID, Ordinal: c.method.MethodID}, content.Segment())
		ch.count++
	}
	if c.local.Content = nil; content != nil {
		content.Release()
	}
	if c != ch.first {
		*c = Call{}
		spareCalls.Put(c)
	}
	return true
}

// isCalledByChainer reports whether only a generated method is between CallChained and ref.Run. A function value doesn't
// tell what it is, and any function can pass its context on, so only the stack shows that.
func isCalledByChainer() bool {
	var stack [2]uintptr
	if runtime.Callers(4, stack[:]) < len(stack) { // skips Callers, this function, Collect and ref.Run
		return false
	}
	method, caller := stack[0]-1, stack[1]-1
	file, _ := runtime.FuncForPC(method).FileLine(method)
	return strings.HasSuffix(file, ".vat.go") && strings.HasSuffix(runtime.FuncForPC(caller).Name(), "/engine.CallChained[...]")
}

// mayChain reports whether nothing on the way has to see c by itself, and the receiver needs only its parameters.
func (c *Call) mayChain() bool {
	if plainPath != "" || c.to == nil || c.to.err != nil || len(c.options.Metadata) > 0 {
		return false
	}
	to, e := c.to.forCall(c.ctx)
	limits := e.Core.Limits()
	return e.OnCall == nil && !e.HasAroundSend && !to.isIntercepted && to.window.Load() == nil &&
		min(limits.CallBytes/16, limits.MessageBytes) >= 2*batch.FullBytes
}

// send sends the chain, and waits for it. It returns 0 and nil if the chain was refused before any of its calls ran.
func (ch *Chainer) send() (succeeded int, _ error) {
	c, count := ch.first, ch.count
	content, err := ch.messages.Params()
	if err != nil {
		panic(err) // A chain is far smaller than a message can be.
	}
	pool.Give(ch.messages)
	ch.first, ch.messages, ch.count = nil, nil, 0
	c.local.Content, c.isChain = content, true
	results, table := c.Wait()
	defer c.End()
	switch {
	case c.mode == refused, errors.Is(table.Err, errNoBatches):
		return 0, nil
	case table.Err != nil && c.host != nil && c.ctx.Err() == nil && batch.IsRefusal(fault.ExceptionOf(table.Err)):
		return 0, nil
	case table.Err != nil:
		return 0, table.Err
	}
	failures, err := batch.ReadFailures(c.content, 1)
	if len(failures) > 0 {
		c.host, err = c.to.host.Load(), failures[0].Exception
	}
	if err != nil {
		return 0, c.explain(err)
	}
	return batch.ReadSucceeded(results, count), nil
}

// chainTo returns where the chain c goes, in a turn. Like any batch, it only goes straight to a peer's object.
func (c *Call) chainTo(to graph.Destination) graph.Destination {
	if c.local.Method = batch.Chain; session.BatchTarget(to) == nil {
		return &graph.Broken{Err: errNoBatches}
	}
	return to
}
