package interop

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// newPromise makes the promises that an object hands out. It is nil for an object outside a vat,
// which uses capnp.NewLocalPromise.
type newPromise func() (testapi.Probe, capnp.Resolver[testapi.Probe])

// An object implements Probe in Go, both for vats and for go-capnp's rpc.
type object struct {
	testapi.Probe_Server // nil: these tests call no other methods

	newPromise newPromise
	said       *exchange     // the messages of the vat whose bootstrap this is; otherwise nil
	live       *atomic.Int32 // how many objects live: the first one and all that it made
	down       chan struct{} // closed when the last reference is released
	changed    chan struct{} // gets a value when a note has come; capacity 1
	gate       chan struct{} // the method note returns when this is closed; nil: at once

	mu        sync.Mutex
	notes     []uint32
	resolvers []capnp.Resolver[testapi.Probe]
	held      testapi.Probe
	// promises are the Clients that NewLocalPromise returned, kept until Shutdown: when such a
	// Client is released, all other references to the promise become null, even in the middle of
	// Fulfill.
	promises []testapi.Probe
}

func newObject(p newPromise) (*object, testapi.Probe) { return another(p, new(atomic.Int32)) }

func another(p newPromise, live *atomic.Int32) (*object, testapi.Probe) {
	live.Add(1)
	o := &object{newPromise: p, live: live, down: make(chan struct{}), changed: make(chan struct{}, 1)}
	return o, testapi.Probe_ServerToClient(o)
}

// local returns a new object of the test's own, to be passed to the peer. It is released at the end
// of the test.
func local(t *testing.T) (*object, testapi.Probe) {
	o, c := newObject(nil)
	t.Cleanup(c.Release)
	return o, c
}

// Shutdown implements server.Shutdowner.
func (o *object) Shutdown() {
	o.mu.Lock()
	held := append(o.promises, o.held)
	o.promises, o.held = nil, testapi.Probe{}
	o.mu.Unlock()
	for _, p := range held {
		p.Release()
	}
	close(o.down)
	o.live.Add(-1)
}

// gated is like local, but the object's method note returns only after open was called. Without
// this, go-capnp's rpc panics when it fulfills a promise with an object of ours that answers one of
// the waiting calls too fast.
func gated(t *testing.T) (o *object, c testapi.Probe, open func()) {
	o, c = local(t)
	o.gate = make(chan struct{})
	open = sync.OnceFunc(func() { close(o.gate) })
	t.Cleanup(open)
	return o, c, open
}

func (o *object) record(n uint32) {
	o.mu.Lock()
	o.notes = append(o.notes, n)
	o.mu.Unlock()
	select {
	case o.changed <- struct{}{}:
	default:
	}
}

func (o *object) seen() []uint32 {
	o.mu.Lock()
	defer o.mu.Unlock()
	return append([]uint32{}, o.notes...)
}

func (o *object) Note(ctx context.Context, c testapi.Probe_note) error {
	o.record(c.Args().N())
	if o.gate == nil {
		return nil
	}
	c.Go()
	select {
	case <-o.gate:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (o *object) Notes(_ context.Context, c testapi.Probe_notes) error {
	res, err := c.AllocResults()
	if err != nil {
		return err
	}
	notes := o.seen()
	list, err := res.NewNotes(int32(len(notes)))
	if err != nil {
		return err
	}
	for i, n := range notes {
		list.Set(i, n)
	}
	return nil
}

func (o *object) Make(_ context.Context, c testapi.Probe_make) error {
	res, err := c.AllocResults()
	if err != nil {
		return err
	}
	inside, err := res.NewNested()
	if err != nil {
		return err
	}
	if err := inside.SetText("inside"); err != nil {
		return err
	}
	_, peer := another(o.newPromise, o.live)
	return inside.SetProbe(peer)
}

func (o *object) Twice(_ context.Context, c testapi.Probe_twice) error {
	res, err := c.AllocResults()
	if err != nil {
		return err
	}
	both, err := res.NewProbes(2)
	if err != nil {
		return err
	}
	_, peer := another(o.newPromise, o.live)
	return errors.Join(both.Set(0, peer), both.Set(1, peer.AddRef()))
}

func (o *object) Promise(_ context.Context, c testapi.Probe_promise) error {
	res, err := c.AllocResults()
	if err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.newPromise != nil {
		p, r := o.newPromise()
		o.resolvers = append(o.resolvers, r)
		return res.SetProbe(p)
	}
	p, r := capnp.NewLocalPromise[testapi.Probe]()
	o.resolvers = append(o.resolvers, r)
	o.promises = append(o.promises, p)
	return res.SetProbe(p.AddRef())
}

func (o *object) Settle(_ context.Context, c testapi.Probe_settle) error {
	o.mu.Lock()
	resolvers := o.resolvers
	o.resolvers = nil
	o.mu.Unlock()
	to := c.Args().Probe().AddRef()
	defer to.Release()
	c.Go() // the calls that wait on the promises may call back
	for _, r := range resolvers {
		if to.IsValid() {
			r.Fulfill(to.AddRef())
		} else {
			r.Reject(errors.New("denied"))
		}
	}
	return nil
}

func (o *object) Fail(_ context.Context, c testapi.Probe_fail) error {
	reason, err := c.Args().Reason()
	if err != nil {
		return err
	}
	return exc.New(exc.Type(c.Args().Type()), "", reason)
}

func (o *object) Hang(ctx context.Context, c testapi.Probe_hang) error {
	to := c.Args().Probe().AddRef()
	defer to.Release()
	c.Go()
	late, cancel := context.WithTimeout(context.WithoutCancel(ctx), patience)
	defer cancel()
	if err := note(late, to, 1); err != nil {
		return err
	}
	<-ctx.Done()
	return errors.Join(ctx.Err(), note(late, to, 2))
}

func (o *object) Write(_ context.Context, c testapi.Probe_write) error {
	n := c.Args().N()
	if n == 0 {
		return errors.New("bad write")
	}
	o.record(n)
	return nil
}

func (o *object) CallBack(ctx context.Context, c testapi.Probe_callBack) error {
	to, n := c.Args().Probe().AddRef(), c.Args().N()
	defer to.Release()
	c.Go()
	return note(ctx, to, n)
}

func (o *object) Pass(_ context.Context, c testapi.Probe_pass) error {
	res, err := c.AllocResults()
	if err != nil {
		return err
	}
	return res.SetProbe(c.Args().Probe().AddRef())
}

func (o *object) Keep(_ context.Context, c testapi.Probe_keep) error {
	o.mu.Lock()
	old := o.held
	o.held = c.Args().Probe().AddRef()
	o.mu.Unlock()
	old.Release()
	return nil
}

func (o *object) Kept(_ context.Context, c testapi.Probe_kept) error {
	res, err := c.AllocResults()
	if err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return res.SetProbe(o.held.AddRef())
}

func (o *object) Echo(ctx context.Context, c testapi.Probe_echo) error {
	data, err := c.Args().Data()
	if err != nil {
		return err
	}
	if to := c.Args().Probe().AddRef(); to.IsValid() {
		defer to.Release()
		ans, release := to.Echo(ctx, func(a testapi.Content) error { return a.SetData(data) })
		defer release()
		got, err := ans.Struct()
		if err != nil {
			return err
		}
		if data, err = got.Data(); err != nil {
			return err
		}
	}
	res, err := c.AllocResults()
	if err != nil {
		return err
	}
	return res.SetData(data)
}

// patience is how long a test waits for something that should happen at once.
const patience = 30 * time.Second

func noting(n uint32) func(testapi.Probe_note_Params) error {
	return func(p testapi.Probe_note_Params) error {
		p.SetN(n)
		return nil
	}
}

func note(ctx context.Context, p testapi.Probe, n uint32) error {
	ans, release := p.Note(ctx, noting(n))
	defer release()
	_, err := ans.Struct()
	return err
}

func echo(ctx context.Context, p testapi.Probe, data []byte) ([]byte, error) {
	ans, release := p.Echo(ctx, func(a testapi.Content) error { return a.SetData(data) })
	defer release()
	res, err := ans.Struct()
	if err != nil {
		return nil, err
	}
	got, err := res.Data()
	return append([]byte{}, got...), err
}

// giving sets the parameter peer to a new reference to x. The caller keeps its own.
func giving[P interface{ SetProbe(testapi.Probe) error }](x testapi.Probe) func(P) error {
	return func(p P) error { return p.SetProbe(x.AddRef()) }
}

// settle makes p resolve its promises to the object to, and waits until p has done so.
func settle(ctx context.Context, p, to testapi.Probe) error {
	ans, release := p.Settle(ctx, func(a testapi.Reference) error { return a.SetProbe(to.AddRef()) })
	defer release()
	_, err := ans.Struct()
	return err
}

func keep(ctx context.Context, p, x testapi.Probe) error {
	ans, release := p.Keep(ctx, giving[testapi.Reference](x))
	defer release()
	_, err := ans.Struct()
	return err
}

func notes(ctx context.Context, p testapi.Probe) ([]uint32, error) {
	ans, release := p.Notes(ctx, nil)
	defer release()
	res, err := ans.Struct()
	if err != nil {
		return nil, err
	}
	list, err := res.Notes()
	if err != nil {
		return nil, err
	}
	got := make([]uint32, list.Len())
	for i := range got {
		got[i] = list.At(i)
	}
	return got, nil
}
