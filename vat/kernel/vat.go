package kernel

import (
	"context"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/internal/narrow"
	"github.com/vatwork/vatwork/vat/internal/peers"
	"github.com/vatwork/vatwork/vat/internal/relay"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A Vat has the components of one vat.
//
// vat.New sets the first two groups of fields, and a node or client the third before it serves anyone. They don't change afterward, so a Vat
// has no lock. Core belongs to the loop of Local. The other components are safe for concurrent use.
type Vat struct {
	Core   *session.Core    // implements the protocol
	Local  *gocapnp.Adapter // connects Core to local code
	Peers  *peers.Peers     // connects Core to the network
	Relays relay.Table
	Guards narrow.Table
	Stop   Stop

	Root             *actor.PID       // the actor of the vat, which supervises the sessions and the objects of Spawn
	Supervisor       *host.Supervisor // of these objects
	Calls, CallBytes int              // of the vat's Limits, with defaults
	// AwaitTurns waits for the effects of earlier turns on local methods, such as canceled contexts. A test replaces it.
	AwaitTurns func()

	Grace time.Duration // of the node
	// IsMember is true for the vat of a node, and for one that calls through a control socket. Both reach durable objects themselves.
	IsMember bool
	// HasMember reports whether a vat belongs to the node's cluster. It is nil without a node.
	HasMember func(id string) bool

	Clock   atomic.Pointer[clock.Clock] // for durable objects; nil, the real time, except in tests
	GivenUp GivenUp
	// OnDelivery is called in turns when the vat has completed a handoff as its host. It must not block. The dashboard sets it.
	OnDelivery atomic.Pointer[func(Delivery)]

	attached sync.Map // has an *atomic.Pointer[T] for the reflect.Type of each T of Attached
}

// A Holder is embedded in vat.Vat. It has no exported fields or methods to promote.
type Holder struct{ vat Vat }

func (h *Holder) kernel() *Vat { return &h.vat }

// A Public is a *vat.Vat.
type Public interface{ kernel() *Vat }

// Of returns the kernel of v.
func Of(v Public) *Vat { return v.kernel() }

// Attached returns the place of v's component of type T, which belongs to a package above vat.
//
// The component must clear its place when it closes. Its references have finalizers and point back to the vat, and Go never frees
// such a cycle.
func Attached[T any](v Public) *atomic.Pointer[T] {
	all, key := &v.kernel().attached, reflect.TypeFor[T]()
	place, ok := all.Load(key)
	if !ok {
		place, _ = all.LoadOrStore(key, new(atomic.Pointer[T]))
	}
	return place.(*atomic.Pointer[T])
}

// WithImplicitMetadata adds alternating keys and values to the calls of a context, unless those have the key or go to a guest.
func WithImplicitMetadata(ctx context.Context, pairs []string) context.Context {
	return callctx.WithImplicit(ctx, pairs)
}

// These are the types of package relay that others use.
type (
	Relay         = relay.Relay
	RelayConfig   = relay.Config
	DurableConfig = relay.DurableConfig
)
