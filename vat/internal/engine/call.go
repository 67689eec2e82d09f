package engine

import (
	"cmp"
	"context"
	"errors"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capability/gate"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// A Call is a call of local code. After Begin, the code writes the parameters, and then calls one of Wait, Start, Send, Then and Stream.
//
// The goroutine of the caller runs the methods in this file. Once the call is sent, the loop of the vat runs those in sent.go.
type Call struct {
	request
	flight
	outcome

	nextAwaited *Call // see beginWait; guarded by the mutex of the method that waits
}

// A request is what the program asks for. It does not change from Send to End.
type request struct {
	to        *Ref
	ctx       context.Context
	method    *capnp.Method
	root      capnp.Struct // of the parameters
	params    OutTable
	pipelined []pipelined
	raw       *Raw          // see BeginRaw; otherwise nil
	callback  func()        // of Then, or of Post
	done      chan struct{} // gets a value when Wait may go on; nil if it need not wait
	reader    Reader        // the connection that the caller may read, or nil
	onEnd     func(error)   // returned by Config.OnCall; may be nil
	number    uint32        // of a streaming call on its reference; of another call, how many streaming calls came before
	mode      mode
	isDirect  bool // see direct.go
	isOneWay  bool // see OneWay
	follows   bool // streaming calls on the reference were under way when c was made
}

// A flight is the part of a sent call that belongs to the loop of e.
type flight struct {
	e       *Engine
	local   session.LocalCall
	watched Watched
	phase   phase
	isWoken bool // the loop counts the caller: see turns.Callers

	isFollowed bool // A deadlock probe may refer to the call. It is guarded like nextAwaited.
}

// An outcome is set before the program learns of the end.
type outcome struct {
	err       error
	host      *session.Session // of a call that failed after it was sent
	results   Table
	content   *wire.Content
	viaClient *clientCall // nil unless interceptors surround the call
}

// A mode says how the program learns of the end of a call.
type mode uint8

const (
	unsent     mode = iota
	refused         // It could not be sent.
	unawaited       // Nobody waits for the end: see Send and Tail.
	started         // Start has sent it, and Wait returns the results later.
	blocking        // Wait has sent it, so the caller goes on as soon as the results are there.
	calledBack      // Then calls a function, which gets the results.
	streamed        // The Window of the reference counts the call.
	posted          // It is a one-way message, and its failure is a dead letter.
)

func (m mode) isAwaited() bool { return m == started || m == blocking }

// returnsResults reports whether the program reads the results.
func (m mode) returnsResults() bool { return m.isAwaited() || m == calledBack }

// A phase says how far a call has come. A call can skip phases, but never goes back.
type phase uint8

const (
	underWay phase = iota
	kept           // It is under way, and goes on when its context ends.
	over           // The outcome is set.
	holding        // It is over, and the core keeps its results until End.
)

func (c *Call) isOver() bool { return c.phase >= over }

// A pipelined reference is in the results, and the program uses it before they arrive.
type pipelined struct {
	path rpc.Path
	ref  *Ref
}

// spareCalls has the memory of calls that have ended. A call takes a kilobyte, and a program with many callers makes hundreds of thousands
// a second. Without this, Go collects its garbage all the time, and such calls take a sixth longer.
var spareCalls = sync.Pool{New: func() any { return new(Call) }}

// Begin begins a call of m. size is the size of the parameter struct, and bytes an estimate of its text and data.
func Begin(ctx context.Context, to *Ref, m *capnp.Method, size capnp.ObjectSize, bytes int) *Call {
	var c *Call
	hasParams, isOneWay := false, ctx != nil && ctx.Value(oneWayKey{}) != nil
	if isOneWay {
		c, hasParams = beginOneWay(size)
	} else {
		c = spareCalls.Get().(*Call)
	}
	if c.to, c.ctx, c.method, c.isOneWay = to, ctx, m, isOneWay; hasParams {
		return c
	}
	content, root, err := wire.NewContentFor(size, bytes)
	if err != nil {
		c.params.Fail(err)
		return c
	}
	c.local.Content, c.root = content, root
	return c
}

// Params returns the parameter struct, and the table for its references.
func (c *Call) Params() (capnp.Struct, *OutTable) { return c.root, &c.params }

// Ref returns the reference at path in the results, before they arrive. It must be called before the call is sent.
func (c *Call) Ref(path ...uint16) *Ref {
	r := new(Ref)
	r.begin()
	c.pipelined = append(c.pipelined, pipelined{rpc.PathOf(path...), r})
	return r
}

// Send sends the call when the program needs only the references from Ref, not the other results.
func (c *Call) Send() {
	c.local.MayLead = true
	_ = c.send(unawaited) // The references have the error.
}

// Start sends the call. Wait returns the results later.
func (c *Call) Start() {
	c.local.MayLead = true
	c.start(started)
}

func (c *Call) start(m mode) {
	c.done = make(chan struct{}, 1)
	_ = c.send(m) // Wait returns the error.
}

// Then sends c, and calls f once it has ended. f must not block.
func (c *Call) Then(f func()) {
	c.local.MayLead = true
	c.callback = f
	if c.send(calledBack) != nil {
		f()
	}
}

// send hands c to its vat. If that fails, it sets c.err, and breaks the references from Ref.
func (c *Call) send(m mode) error {
	c.mode = m
	ctx := c.ctx // Config.OnCall may replace the context, and c may have ended when dispatch returns.
	err := c.prepare()
	if err != nil {
		if content, ok := c.local.Content.(*wire.Content); ok {
			go content.Release() // It may run a hook of the program, which may block.
		}
	} else {
		err = c.dispatch()
	}
	if err == nil {
		if tellSent(ctx); m != streamed && m != posted {
			freeObject(ctx)
		}
		return nil
	}
	c.mode, c.phase, c.err = refused, over, c.explain(err)
	for _, p := range c.pipelined {
		p.ref.err = c.err
	}
	if c.onEnd != nil {
		c.onEnd(c.err)
	}
	return c.err
}

// ErrNilContext is the error of a call without a context.
var ErrNilContext = errors.New("the context of the call is nil: use context.Background()")

// prepare prepares c for the loop. It waits while too much is queued for the peer.
func (c *Call) prepare() (err error) {
	switch {
	case c.ctx == nil:
		return ErrNilContext
	case c.params.Err != nil:
		return c.params.Err
	case c.to == nil:
		return ErrNull
	case c.isOneWay && c.mode != posted:
		return errOneWayResults
	case c.to.err != nil:
		return c.to.err
	case c.ctx.Err() != nil && !IsForgotten(c.ctx):
		return CallerError(c.ctx)
	}
	if err := gate.Pass(c.ctx); err != nil {
		return err
	}
	if err := c.followStream(); err != nil {
		return err
	}
	c.e = c.to.engineFor(c.ctx)
	if c.mode == blocking {
		if err := c.checkConstructor(); err != nil {
			return err
		}
	}
	c.params.bind(c.e)
	if host := c.to.host.Load(); host != nil && !c.isPosted() && c.e.Connections.AwaitRoom(c.ctx, host) != nil {
		return CallerError(c.ctx)
	}
	if err := c.e.CheckLoop(); err != nil {
		return err
	}
	if c.e.OnCall != nil && c.raw == nil && !c.isIntercepted() {
		c.observe()
	}
	c.e.Core.Begin(&c.local, c)
	c.local.Method = rpc.Method{Interface: c.method.InterfaceID, Ordinal: c.method.MethodID}
	c.local.Size = c.local.Content.(*wire.Content).Size()
	if c.local.Caller, err = c.callContext(); err == nil && c.mode == streamed {
		c.number = c.to.Window().Begin(c.local.Size, c.e.Core.Limits())
	}
	return err
}

// dispatch hands the parameters to the vat.
func (c *Call) dispatch() error {
	for _, p := range c.pipelined {
		p.ref.e.Store(c.e)
	}
	if c.isIntercepted() {
		return c.sendByClient()
	}
	if t, ok := c.ctx.(tailContext); ok && c.endsMethod(t) {
		return c.endMethod(t.method)
	}
	if c.sendDirect() {
		return nil
	}
	if c.countsAsWait() {
		c.beginWait()
	}
	if c.to.beginDetour(); c.openStream() {
		return nil
	}
	defer c.to.seal() // c may have ended by then.
	host := c.to.host.Load()
	if c.mode.isAwaited() {
		c.reader = c.e.ReaderFor(host)
	}
	if c.reader != nil { // Nothing else is open. To wait for more calls would wake a thread, which takes longer than a second write.
		c.local.MayLead = false
	}
	switch {
	case c.isPosted():
		c.e.Loop.Post(c)
	case host != nil:
		c.e.Loop.Callers.Do(c)
	default:
		c.e.Loop.Do(c)
	}
	return nil
}

// Wait waits for the results, and sends c first unless Start did. The results are valid until End. Their table has the error.
func (c *Call) Wait() (root capnp.Struct, _ *Table) {
	if c.mode == unsent {
		c.local.IsSole = true
		c.start(blocking)
	}
	if c.mode.returnsResults() {
		if c.done != nil {
			if c.awaitAsMethod(); c.isWoken {
				c.e.Loop.Callers.Resumed()
			}
			c.done = nil
		}
		root = c.resultStruct()
		c.err = cmp.Or(c.streamFailure(), c.failure())
	}
	c.results.Fail(c.err)
	return root, &c.results
}

// awaitAsMethod is await, and records the wait if a method has made c.
func (c *Call) awaitAsMethod() {
	if c.viaClient != nil { // The client makes a call of its own.
		c.await()
		return
	}
	m := c.beginWait()
	c.await()
	c.endWait(m)
}

// await waits for the results, or until the context ends.
func (c *Call) await() {
	switch {
	case c.viaClient != nil: // The client watches the context.
	case c.reader != nil: // Handle watches the context.
		c.reader.Await(c.done)
	case c.direct() != nil:
		c.awaitDirect()
		return
	case c.ctx.Done() != nil:
		c.awaitContext()
		return
	}
	<-c.done // costs less than a select
}

func (c *Call) awaitContext() {
	var long <-chan struct{}
	if _, hasDeadline := c.ctx.Deadline(); hasDeadline {
		long = c.e.Tick()
	}
	select {
	case <-c.done:
		return
	case <-c.ctx.Done():
		c.local.IsSole = false // because the loop may come to GiveUp after the results
		c.e.Loop.Do(turns.Func(c.GiveUp))
	case <-long:
		c.local.IsSole = false
		c.e.Loop.Do(turns.Func(c.watch))
	}
	<-c.done
}

// resultStruct returns the results, which have arrived.
func (c *Call) resultStruct() capnp.Struct {
	switch {
	case c.viaClient != nil:
		return c.viaClient.results
	case c.content == nil:
		return capnp.Struct{}
	}
	root, err := c.content.Message().Root()
	c.results.Fail(err)
	return root.Struct()
}

// Cancel gives c up, as if its context had ended. It may be called after Then has returned, and also after the end of c.
func (c *Call) Cancel() {
	switch {
	case c.viaClient != nil:
		c.viaClient.cancel()
	case c.e != nil:
		c.e.Loop.Post(turns.Func(c.canceled))
	}
}

// End releases the results.
func (c *Call) End() {
	c.results.ReleaseOthers()
	switch {
	case c.viaClient != nil:
		c.viaClient.release()
		c.viaClient.cancel()
	case c.phase == holding:
		c.e.Loop.Do(turns.Func(c.local.Results.Forget))
	case c.content != nil:
		c.content.Release()
	}
	c.content = nil
	c.to = nil // Otherwise a method that keeps its context would keep its own object: the collector never frees such a cycle.
	c.reuse()
}

// reuse keeps the memory of c, which has ended, if nothing can still refer to it. That is so if only Wait has used it, and a peer or
// a direct call has returned its results.
func (c *Call) reuse() {
	if c.err != nil || c.phase == holding || len(c.pipelined) > 0 || c.onEnd != nil || c.isFollowed || !c.isFree() {
		return
	}
	*c = Call{} // without its channel: a synctest bubble must not use that of another one
	spareCalls.Put(c)
}

func (c *Call) isFree() bool {
	if d := c.direct(); d != nil {
		return c.local.IsSole && d.state.Load() == answered
	}
	return c.local.IsFree()
}
