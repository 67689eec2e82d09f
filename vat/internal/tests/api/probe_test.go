package api

import (
	"bytes"
	"context"
	"slices"
	"sync"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat/internal/testapi"
)

// A probe is an object of the tests. It does what testapi.capnp says.
type probe struct {
	testapi.Probe_Server
	shut    chan struct{} // closed by Shutdown
	waiting chan struct{} // receives when a call of Wait begins
	goOn    chan struct{} // lets one call of Wait return
	waited  chan error    // receives the error of each call of Wait, or nil

	mu    sync.Mutex
	notes []uint32
	held  testapi.Probe
}

// newProbe returns a probe with a client, which the caller must release.
func newProbe() (*probe, testapi.Probe) {
	p := &probe{
		shut: make(chan struct{}), waiting: make(chan struct{}, 100), goOn: make(chan struct{}, 100), waited: make(chan error, 100),
	}
	return p, testapi.Probe_ServerToClient(p)
}

// noted returns the numbers that Note and Write have recorded so far.
func (p *probe) noted() []uint32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.notes)
}

// wantNotes checks that p has recorded 1 to n, in this order.
func (p *probe) wantNotes(w *world, n uint32) {
	w.Helper()
	got := p.noted()
	want := make([]uint32, n)
	for i := range want {
		want[i] = uint32(i) + 1
	}
	if !slices.Equal(got, want) {
		w.Errorf("noted %v, want 1 to %d", got, n)
	}
}

// keep makes p hold x, and takes ownership of x.
func (p *probe) keep(x testapi.Probe) {
	p.mu.Lock()
	old := p.held
	p.held = x
	p.mu.Unlock()
	old.Release()
}

func (p *probe) kept() testapi.Probe {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.held.AddRef()
}

func (p *probe) Shutdown() {
	p.keep(testapi.Probe{})
	close(p.shut)
}

func (p *probe) note(n uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.notes = append(p.notes, n)
}

func (p *probe) Note(_ context.Context, call testapi.Probe_note) error {
	p.note(call.Args().N())
	return nil
}

func (p *probe) Write(_ context.Context, call testapi.Probe_write) error {
	if call.Args().N() == 0 {
		return exc.New(exc.Overloaded, "", "nothing written")
	}
	p.note(call.Args().N())
	return nil
}

func (p *probe) Echo(_ context.Context, call testapi.Probe_echo) error {
	data, err := call.Args().Data()
	if err != nil {
		return err
	}
	r, err := call.AllocResults()
	if err != nil {
		return err
	}
	return r.SetData(data)
}

func (p *probe) Keep(_ context.Context, call testapi.Probe_keep) error {
	p.keep(call.Args().Probe().AddRef())
	return nil
}

func (p *probe) Kept(_ context.Context, call testapi.Probe_kept) error {
	return giveBack(call, p.kept())
}

func (p *probe) Fail(_ context.Context, call testapi.Probe_fail) error {
	reason, err := call.Args().Reason()
	if err != nil {
		return err
	}
	return exc.New(exc.Type(call.Args().Type()), "", reason)
}

func (p *probe) Wait(ctx context.Context, call testapi.Probe_wait) (err error) {
	call.Go()
	p.waiting <- struct{}{}
	defer func() { p.waited <- err }()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-p.goOn:
	}
	return giveBack(call, p.kept())
}

func (p *probe) Pass(_ context.Context, call testapi.Probe_pass) error {
	return giveBack(call, call.Args().Probe().AddRef())
}

func (p *probe) CallBack(ctx context.Context, call testapi.Probe_callBack) error {
	to := call.Args().Probe().AddRef()
	defer to.Release()
	n := call.Args().N()
	call.Go()
	return note(ctx, to, n)
}

func (p *probe) Many(_ context.Context, call testapi.Probe_many) error {
	r, err := call.AllocResults()
	if err != nil {
		return err
	}
	nested, err := call.Args().Nested()
	if err != nil {
		return err
	}
	return r.SetNested(nested)
}

// giveBack returns x from a method. It takes ownership of x.
func giveBack(call interface {
	AllocResults() (testapi.Reference, error)
}, x testapi.Probe) error {
	r, err := call.AllocResults()
	if err != nil {
		x.Release()
		return err
	}
	return r.SetProbe(x)
}

// ofNote returns the parameters of Note.
func ofNote(n uint32) func(testapi.Probe_note_Params) error {
	return func(p testapi.Probe_note_Params) error { p.SetN(n); return nil }
}

// note calls Note, and waits for its end.
func note(ctx context.Context, p testapi.Probe, n uint32) error {
	answer, release := p.Note(ctx, ofNote(n))
	defer release()
	_, err := answer.Struct()
	return err
}

// keep calls Keep, and waits for its end. It borrows x.
func keep(ctx context.Context, p, x testapi.Probe) error {
	answer, release := p.Keep(ctx, func(p testapi.Reference) error { return p.SetProbe(x.AddRef()) })
	defer release()
	_, err := answer.Struct()
	return err
}

// echo calls Echo, and reports whether all of data has come back.
func echo(ctx context.Context, p testapi.Probe, data []byte) (same bool, err error) {
	answer, release := p.Echo(ctx, func(p testapi.Content) error { return p.SetData(data) })
	defer release()
	r, err := answer.Struct()
	if err != nil {
		return false, err
	}
	got, err := r.Data()
	return bytes.Equal(got, data), err
}
