package rivals

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/base/syncutil/lock"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/node/owners"
	"github.com/vatwork/vatwork/saved/internal/activation"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
)

func init() { capability.DeclareClass(stop.Background, RivalMethods(nil, nil), "compare", "contest") }

// A Guard keeps a node from serving its kinds beside a node with another store.
type Guard interface {
	RivalServer

	// Publish publishes the node's Host under the name of each kind.
	Publish(ctx context.Context) error
	// Settle refuses or resumes the calls of each kind, and reports whether it should run again even if no name changes.
	Settle(ctx context.Context) (isPending bool)
}

// A Watch is what the guards of both types of store have in common.
type Watch struct {
	Node   *vatwork.Node
	Owners *owners.Table
	Log    *slog.Logger
	Kinds  []string // sorted

	byName  map[string]*activation.Kind
	changed chan struct{}
	yielded chan struct{} // see Yield
}

// NewWatch returns a Watch for the kinds that a node is about to serve.
func NewWatch(node *vatwork.Node, log *slog.Logger, kinds map[string]*activation.Kind) (*Watch, error) {
	table := owners.Of(node.Vat())
	if table == nil {
		return nil, vatwork.ErrClosed
	}
	return &Watch{node, table, log, slices.Sorted(maps.Keys(kinds)), kinds, make(chan struct{}, 1), make(chan struct{})}, nil
}

// settlePause is the time between two calls of Guard.Settle while something is pending.
const settlePause = time.Second

// Run calls g.Settle after each change of a kind's name, until ctx ends or Yield is called.
func (w *Watch) Run(ctx context.Context, g Guard) (hasYielded bool) {
	for _, kind := range w.Kinds {
		defer w.Owners.Registry().Notify(storeapi.GroupName(kind), w.changed)()
	}
	for ctx.Err() == nil {
		var again <-chan time.Time
		if g.Settle(ctx) {
			again = time.After(settlePause)
		}
		select {
		case <-w.changed:
		case <-again:
		case <-ctx.Done():
		case <-w.yielded:
			return true
		}
	}
	return false
}

// Yield ends Run, whose caller then closes the node's service. It must be called at most once.
func (w *Watch) Yield() { close(w.yielded) }

// SettleSoon makes Run call Settle.
func (w *Watch) SettleSoon() { lock.Signal(w.changed) }

// CatchUp asks the members whose names this node doesn't know yet, unless it knows a holder of its first kind.
func (w *Watch) CatchUp(ctx context.Context) {
	if len(w.Kinds) > 0 {
		w.Owners.Registry().Describe(ctx, storeapi.GroupName(w.Kinds[0]))
	}
}

// Holders returns the live records of a kind's name. own is absent if this node doesn't hold it.
func (w *Watch) Holders(kind string) (own names.Record, others []names.Record) {
	for _, r := range w.Owners.Registry().Holders(storeapi.GroupName(kind)) {
		if r.Holder == w.Node.Vat().ID() {
			own = r
		} else {
			others = append(others, r)
		}
	}
	return own, others
}

// IsStopping reports whether the node has begun to stop, and so withdraws its names.
func (w *Watch) IsStopping() bool { return kernel.Of(w.Node.Vat()).Stop.Phase() != stop.Serving }

// PublishKind publishes the node's Host under the name of a kind. The node must have published it under its own name.
func (w *Watch) PublishKind(ctx context.Context, kind string, options ...vatwork.PublishOption) error {
	host, found := w.Owners.Registry().Held(storeapi.HostName(string(w.Node.Vat().ID())))
	if !found {
		return vatwork.ErrClosed
	}
	defer host.Release()
	return vatwork.Publish(ctx, w.Node, storeapi.GroupName(kind), host, options...)
}

// Refuse makes the calls of a kind fail for a reason, which outsiders don't see. nil lets them resume.
func (w *Watch) Refuse(kind string, reason error) {
	var err error
	if reason != nil {
		err = errcode.Unavailable(exception.Failed("the kind %q has two stores: %w", kind, errcode.Private(reason)))
	}
	switch old := w.byName[kind].Refusal.Swap(err); {
	case err != nil && (old == nil || old.Error() != err.Error()):
		w.Log.Error("a kind of durable objects has two stores, so its calls fail", "kind", kind, "err", reason)
	case err == nil && old != nil:
		w.Log.Info("a kind of durable objects has one store again, so its calls resume", "kind", kind)
	}
}

// notKnownYet is the code of the error for a caller that gossip hasn't announced.
const notKnownYet vat.ErrorCode = "the caller is not known as a member"

// Admit returns the caller of the method with ctx, or an error if that isn't a member.
func (w *Watch) Admit(ctx context.Context) (transport.VatID, error) {
	caller := vat.Caller(ctx)
	if caller.IsProxy || w.Node.Member().NameOf(caller.ID) == "" {
		return "", notKnownYet
	}
	return caller.ID, nil
}

// patience is how long a node waits for another one to compare their stores.
const patience = 2 * time.Second

// call calls another node, and waits for it to learn of this one.
func (w *Watch) call(ctx context.Context, id transport.VatID, f func(Rival) error) error {
	other, err := vatwork.Lookup[Rival](ctx, w.Node, storeapi.HostName(string(id)))
	if err != nil {
		return err
	}
	defer other.Release()
	for {
		if err := f(other); !errors.Is(err, notKnownYet) || !clock.Sleep(ctx, 50*time.Millisecond) {
			return err
		}
	}
}

// ContestAt calls Rival.contest at another node.
func (w *Watch) ContestAt(ctx context.Context, id transport.VatID, kind, lastOwner string) (verdict Verdict, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*names.Patience) // A node that yields waits for the members.
	defer cancel()
	err = w.call(ctx, id, func(other Rival) (err error) {
		verdict, err = other.Contest(ctx, kind, lastOwner)
		return err
	})
	return verdict, err
}
