package flood

import (
	"context"
	"slices"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// The methods of a target, as its interface numbers them.
const (
	methodNote uint16 = iota
	methodEcho
	methodSelf
	methodKeep
	methodKept
	methodFail
	methodWait
	methodWrite
	methodPass
	methodCallBack
	methodMany
)

// A target is the bootstrap of a vat under attack.
type target struct {
	testapi.Probe_Server // nil: floods call no other methods

	vat *vat.Vat

	mu       sync.Mutex
	kept     []testapi.Probe                 // parameters of Keep
	resolver []capnp.Resolver[testapi.Probe] // of the promises that Kept has returned
}

// Note returns at once.
func (o *target) Note(context.Context, testapi.Probe_note) error { return nil }

// Echo returns its parameter.
func (o *target) Echo(_ context.Context, c testapi.Probe_echo) error {
	data, err := c.Args().Data()
	if err != nil {
		return err
	}
	return must(c.AllocResults()).SetData(data)
}

// Self returns a new capability each time.
func (o *target) Self(_ context.Context, c testapi.Probe_self) error {
	return must(c.AllocResults()).SetProbe(testapi.Probe_ServerToClient(&target{}))
}

// Keep keeps its parameter.
func (o *target) Keep(_ context.Context, c testapi.Probe_keep) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.kept = append(o.kept, c.Args().Probe().AddRef())
	return nil
}

// Kept returns a new promise each time.
func (o *target) Kept(_ context.Context, c testapi.Probe_kept) error {
	p, r := vat.NewPromise[testapi.Probe](o.vat)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.resolver = append(o.resolver, r)
	return must(c.AllocResults()).SetProbe(p)
}

func (o *target) Fail(context.Context, testapi.Probe_fail) error { return nil }

// Wait lets the next calls begin, and returns when it is canceled.
func (o *target) Wait(ctx context.Context, c testapi.Probe_wait) error {
	c.Go()
	<-ctx.Done()
	return ctx.Err()
}

func (o *target) Write(context.Context, testapi.Probe_write) error { return nil }

// Pass returns its parameter.
func (o *target) Pass(_ context.Context, c testapi.Probe_pass) error {
	return must(c.AllocResults()).SetProbe(c.Args().Probe().AddRef())
}

func (o *target) CallBack(context.Context, testapi.Probe_callBack) error { return nil }

// Many reads its parameter with everything that is nested in it.
func (o *target) Many(_ context.Context, c testapi.Probe_many) error {
	nested, err := c.Args().Nested()
	for err == nil && nested.IsValid() {
		nested, err = nested.Nested()
	}
	return err
}

// first returns a new reference to the first parameter of Keep.
func (o *target) first() testapi.Probe {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.kept[0].AddRef()
}

// resolve resolves the last promise that Kept has returned.
func (o *target) resolve(p testapi.Probe) {
	o.mu.Lock()
	last := len(o.resolver) - 1
	r := o.resolver[last]
	o.resolver = o.resolver[:last]
	o.mu.Unlock()
	r.Fulfill(p)
}

// letGo releases the parameters of Keep, and rejects the promises of Kept.
func (o *target) letGo() {
	o.mu.Lock()
	kept, resolvers := slices.Clone(o.kept), o.resolver
	o.kept, o.resolver = nil, nil
	o.mu.Unlock()
	for _, k := range kept {
		k.Release()
	}
	for _, r := range resolvers {
		r.Reject(context.Canceled)
	}
}
