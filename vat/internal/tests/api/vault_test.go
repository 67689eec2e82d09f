package api

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/vaultapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/ref"
)

// A vault hands itself out in every way that a method can. Nobody with a narrowed reference must get to call Open.
type vault struct {
	vat    *vat.Vat
	next   vaultapi.Window // gets the tail calls
	begun  chan struct{}   // gets a value when Wait or Early has begun
	ended  chan error      // gets the cause with which its context has ended
	goOn   chan struct{}   // ends a deaf Wait
	handle vaultapi.Vault

	mu      sync.Mutex
	numbers []uint32
	opened  int
	visitor vaultapi.Visitor
	waiting context.Context // of the latest Wait
}

func (x *vault) Open(context.Context) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.opened++
	return nil
}

func (x *vault) Look(_ context.Context, number uint32) (uint32, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.numbers = append(x.numbers, number)
	return uint32(len(x.numbers)), nil
}

func (x *vault) seen() (numbers []uint32, opened int) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Clone(x.numbers), x.opened
}

func (x *vault) Itself(ctx context.Context) (vaultapi.Window, error) {
	return vat.Self[vaultapi.Window](ctx), nil
}

func (x *vault) Hidden(ctx context.Context) (ref.Any, error) {
	return ref.NewAny([]vaultapi.Vault{vat.Self[vaultapi.Vault](ctx)})
}

func (x *vault) Later(ctx context.Context) (vaultapi.Window, error) {
	promise, resolver := vat.NewPromise[vaultapi.Window](x.vat)
	self := vat.Self[vaultapi.Window](ctx)
	time.AfterFunc(time.Second, func() { resolver.Fulfill(self) })
	return promise, nil
}

func (x *vault) Early(ctx context.Context) (vaultapi.Window, error) {
	self := vat.Self[vaultapi.Window](ctx)
	return self, errors.Join(vat.ReturnEarly(ctx, self), x.Wait(ctx, false))
}

func (x *vault) Next(ctx context.Context) (vaultapi.Window, error) {
	return x.next.Itself(vat.Tail(ctx)), nil
}

func (x *vault) Visit(ctx context.Context, visitor vaultapi.Visitor) error {
	vat.Go(ctx)
	x.mu.Lock()
	x.visitor = visitor
	x.mu.Unlock()
	return visitor.Meet(ctx, vat.Self[vaultapi.Window](ctx))
}

func (x *vault) Echo(_ context.Context, window vaultapi.Window) (vaultapi.Window, error) {
	return window, nil
}

func (x *vault) OpenOther(ctx context.Context, other vaultapi.Window) error {
	vat.Go(ctx)
	return vaultapi.Vault(other).Open(ctx)
}

func (x *vault) Wait(ctx context.Context, isDeaf bool) error {
	x.mu.Lock()
	x.waiting = ctx
	x.mu.Unlock()
	vat.Go(ctx)
	x.begun <- struct{}{}
	<-ctx.Done()
	x.ended <- context.Cause(ctx)
	if isDeaf {
		<-x.goOn
	}
	return nil
}

func (x *vault) WaitNext(ctx context.Context, isDeaf bool) error {
	return x.next.Wait(vat.Tail(ctx), isDeaf)
}

// A bank is a world in which Carol and Erin have a vault each. That of Erin is the next one of Carol's.
type bank struct {
	*world
	carol, erin *vault
	whole       vaultapi.Window // Bob's reference to Carol's vault
}

// inBank runs f with the vats bob, alice and dave, and fails if a vault was opened.
func inBank(t *testing.T, f func(b *bank)) {
	t.Helper()
	inWorld(t, func(w *world) {
		b := &bank{world: w, carol: w.startVault("carol"), erin: w.startVault("erin")}
		b.carol.next = vat.Bootstrap[vaultapi.Window](w.Context(), b.carol.vat, id("erin"))
		b.whole = vat.Bootstrap[vaultapi.Window](w.Context(), w.at("bob").Vat, id("carol"))
		f(b)
		for _, x := range []*vault{b.carol, b.erin} {
			close(x.goOn)
			x.handle.Release() // The collector never frees a reference that its own object has.
			if _, opened := x.seen(); opened > 0 {
				w.Errorf("the vault of %s was opened %d times", x.vat.ID(), opened)
			}
		}
		for _, m := range w.members {
			m.closed = true // Only the garbage collector releases the references of these tests.
		}
	}, "bob", "alice", "dave")
}

func (w *world) startVault(name string) *vault {
	x := &vault{begun: make(chan struct{}, 100), ended: make(chan error, 100), goOn: make(chan struct{})}
	x.handle = vaultapi.NewVault(x)
	x.vat = w.start(name, func(cfg *vat.Config, _ *transport.Config) {
		cfg.Bootstrap.Release()
		*cfg = vat.Config{Directory: cfg.Directory, Logger: slog.New(slog.NewTextHandler(failingLog{w.T}, &slog.HandlerOptions{Level: slog.LevelError})), Offer: x.handle}
	}).Vat
	return x
}

// failingLog fails a test with what is written to it, such as the log of a turn that has panicked.
type failingLog struct{ *testing.T }

func (f failingLog) Write(p []byte) (int, error) {
	f.Errorf("%s", p)
	return len(p), nil
}

// narrow narrows x at a vat.
func (b *bank) narrow(at string, x vaultapi.Window, terms ...vat.Term) (vaultapi.Window, *vat.Grant) {
	b.Helper()
	narrowed, grant, err := vat.Narrow(b.Context(), b.at(at).Vat, x, terms...)
	if err != nil {
		b.Fatal(err)
	}
	return narrowed, grant
}

// pass passes x from one vat to another one, in the parameters of a call.
func (b *bank) pass(x vaultapi.Window, from, to string) vaultapi.Window {
	b.Helper()
	giver, taker := b.at(from), b.at(to)
	p := vat.FromClient[testapi.Probe](giver.Vat, vat.ToClient(giver.Vat, x))
	defer p.Release()
	if err := keep(b.Context(), giver.reach(to), p); err != nil {
		b.Fatal(err)
	}
	kept := taker.object.kept()
	defer kept.Release()
	defer taker.object.keep(testapi.Probe{})
	return vat.FromClient[vaultapi.Window](taker.Vat, vat.ToClient(taker.Vat, kept))
}

// inBackground runs a call, and returns when it can't get any further.
func inBackground(call func() error) <-chan error {
	result := make(chan error, 1)
	go func() { result <- call() }()
	synctest.Wait()
	return result
}

func (b *bank) wantCode(what string, err error, code vat.ErrorCode) {
	b.Helper()
	if !errors.Is(err, code) {
		b.Errorf("%s = %v, want %q", what, err, code)
	}
}

func look(ctx context.Context, x vaultapi.Window) error {
	_, err := x.Look(ctx, 0)
	return err
}
