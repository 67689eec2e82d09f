package vat

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"capnproto.org/go/capnp/v3"
	stdrpc "capnproto.org/go/capnp/v3/std/capnp/rpc"
	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/internal/actorsystem"
	"github.com/vatwork/vatwork/internal/host"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/internal/calls"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/peers"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
	"github.com/vatwork/vatwork/vat/internal/turns"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Vat serves objects and calls the objects of other vats. All methods may be called from any
// goroutine.
//
// The work is done below: package session has the protocol, gocapnp connects it to clients and
// servers, and peers to the network.
type Vat struct {
	network transport.Network
	log     *slog.Logger
	core    *session.Core
	local   *gocapnp.Adapter
	peers   *peers.Peers
	holds   holds

	// system has an actor for the vat, root. It supervises the sessions and the objects.
	system     *actor.ActorSystem
	root       *actor.PID
	supervisor *host.Supervisor    // of the objects
	unnamed    atomic.Uint64       // counts objects without a name
	onMethod   engine.AroundMethod // for the objects; nil for none
	schemas    catalog             // shown to the callers of the vat
	observing  sync.Mutex          // guards observers
	observers  []*Observer         // Observe replaces the slice, and never changes it
	panicked   sync.Map            // methods that have panicked, with their names, by interface and method id
	relayNames map[*Relay]string   // of the relays that Waiting counts; belongs to the loop
	relays     map[*Relay]struct{} // in use; belongs to the loop
	guards     map[string]*guard   // of the narrowed references that the vat checks, by their ids; belongs to the loop

	offer      func(peer transport.VatID) graph.Destination // returns the bootstrap capability, in a turn, or nil
	bootstrap  capnp.Client
	offered    graph.Destination // the same for all peers; nil if offer has another one for each
	refusals   uint              // how often logRefusal was called; used in turns
	ctx        context.Context   // done when the vat closes
	cancel     context.CancelFunc
	goroutines sync.WaitGroup // of Watch; none begins once ctx is done

	mu      sync.Mutex // guards what follows, and is held while a goroutine or an object begins, or ctx ends
	failure error      // escalated by an object

	closing  sync.Once
	closeErr error
}

// New starts a vat. The vat serves peers until Close.
func New(cfg Config) (*Vat, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	v := &Vat{network: cfg.Network, log: cmp.Or(cfg.Logger, slog.Default()), relays: map[*Relay]struct{}{}, relayNames: map[*Relay]string{}, guards: map[string]*guard{}}
	v.offer = func(transport.VatID) graph.Destination { return nil }
	v.ctx, v.cancel = context.WithCancel(context.Background())
	if err := v.startActors(); err != nil {
		return nil, fmt.Errorf("vat: %w", err)
	}
	v.core = engine.NewCore(session.Config{
		ID:           rpc.VatID(cfg.Network.LocalID()),
		Limits:       session.Limits(cfg.Limits),
		EarlyReturns: earlyReturns(cfg.EarlyReturn),
		ForwardCalls: cfg.ForwardCalls,
		Watched:      vatnet.Watched_TypeID,
		Narrowing:    vatnet.Narrowing_TypeID,
		Narrow:       v.answerNarrowing,
		Refused:      v.logRefusal,
		NameOf:       func(id rpc.VatID) string { return v.peers.NameOf(id) },
		OnHandoff:    v.onHandoff(cfg.OnHandoff),
		Bootstrap:    func(peer rpc.VatID) graph.Destination { return v.offer(transport.VatID(peer)) },
	})
	v.peers = peers.New(peers.Config{
		Network: cfg.Network, Directory: cfg.Directory, Core: v.core, System: v.system, Parent: v.root,
		TwoParty: cfg.TwoParty, Logger: v.log, MethodName: v.methodName,
	})
	v.onMethod = aroundMethod(cfg.ServerInterceptors)
	v.local = gocapnp.New(gocapnp.Config{Config: engine.Config{
		Core: v.core, Connections: v.peers, Logger: v.log,
		Describe: v.describer(&cfg), Described: vatnet.Described_TypeID, Checked: vatnet.Serving_TypeID,
		NameOf: v.schemas.nameOf, AroundMethod: v.onMethod, OnCall: onCall(cfg.CallHooks),
	}, AroundSend: aroundSend(cfg.ClientInterceptors)})
	if s, ok := cfg.Network.(turns.Scheduler); ok {
		v.local.Loop.Schedule = s.Schedule
	}
	v.peers.SetLoop(v.local.Loop)
	v.Observe(Observer{Tap: cfg.Tap})
	if err := v.makeOffer(&cfg); err != nil {
		v.end()
		return nil, err
	}
	v.peers.Start()
	return v, nil
}

// makeOffer sets the function that returns the bootstrap capability for each peer.
func (v *Vat) makeOffer(cfg *Config) (err error) {
	offered, client := cfg.Offer, cfg.Bootstrap
	switch {
	case cfg.OfferFor != nil:
		v.offer = func(peer transport.VatID) graph.Destination {
			return calls.RefIn(cfg.OfferFor(peer)).Offered(v.local.Engine)
		}
		return nil
	case cfg.BootstrapFor != nil:
		v.offer = func(peer transport.VatID) graph.Destination { return v.local.Offer(cfg.BootstrapFor(peer)) }
		return nil
	case cfg.OfferBy != nil:
		if offered, err = cfg.OfferBy(v); err != nil {
			return fmt.Errorf("vat: Config.OfferBy: %w", err)
		}
	case cfg.Serve != nil:
		if client, err = cfg.Serve(v); err != nil {
			return fmt.Errorf("vat: Config.Serve: %w", err)
		}
	}
	if offered != nil {
		client = ToClient(v, ref.Of(offered))
	}
	if client.IsValid() {
		v.offered = v.local.Find(client)
		v.bootstrap = client // until the vat closes, because objects of earlier programs use the client that they are offered by
		v.offer = func(transport.VatID) graph.Destination { return v.offered.Hold() }
	}
	return nil
}

// startActors starts the actor of the vat.
func (v *Vat) startActors() (err error) {
	v.system = actorsystem.New(v.log)
	v.supervisor = host.NewSupervisor(v.system, v.log, func(child *actor.PID, reason any) {
		v.log.Error("actor failed", "actor", child.Id, "panic", reason)
	})
	props := actor.PropsFromFunc(actorsystem.Parent, actorsystem.Inline(), actor.WithSupervisor(v.supervisor))
	v.root, err = v.system.Root.SpawnNamed(props, "vat")
	return err
}

// logRefusal logs, in a turn, that a peer asked for a capability meant for another vat. A peer can
// repeat that as often as it likes, so the log gets the first 16 and then fewer and fewer.
func (v *Vat) logRefusal(peer, introducer rpc.VatID, err error) {
	if v.refusals++; v.refusals <= 16 || bits.OnesCount(v.refusals) == 1 {
		v.log.Warn("handoff refused", "peer", peer, "introducer", introducer, "err", err, "count", v.refusals)
	}
}

// tap returns a peers.Tap that decodes each message for f.
func tap(f func(TapEvent)) peers.Tap {
	return func(out bool, peer *transport.Hello, frame *capnp.Message) {
		if m, err := stdrpc.ReadRootMessage(frame); err == nil {
			f(TapEvent{Out: out, Peer: *peer, At: time.Now(), Message: m})
		}
	}
}

// onHandoff returns the session.Config.OnHandoff that calls report after a handoff, or nil if report is nil.
func (v *Vat) onHandoff(report func(HandoffEvent)) func(*rpc.Contact, *rpc.CallContext) func(session.HandoffResult, error) {
	if report == nil {
		return nil
	}
	return func(c *rpc.Contact, caller *rpc.CallContext) func(session.HandoffResult, error) {
		begun := HandoffEvent{Introducer: transport.VatID(c.Introducer), Host: transport.VatID(c.Host), Nonce: c.Nonce, Began: time.Now()}
		if caller != nil {
			begun.Metadata = mapOf(caller.Metadata)
		}
		return func(result session.HandoffResult, err error) {
			e := begun
			e.At, e.Err, e.IsBroken = time.Now(), err, result == session.HandoffBroken
			v.local.After(turns.Func(func() { report(e) }))
		}
	}
}

// ID returns the id of the vat.
func (v *Vat) ID() transport.VatID { return v.network.LocalID() }

// Logger returns the logger of the vat. Code that works for the vat can log there, too.
func (v *Vat) Logger() *slog.Logger { return v.log }

// Addrs returns the addresses at which the vat listens, in the form that Bootstrap takes.
func (v *Vat) Addrs() []string { return v.network.Addrs() }

// Bootstrap returns the bootstrap capability of peer. It does not wait: the client is a promise,
// and calls on it wait for the session. If no session can be made, or the peer offers no bootstrap
// capability, they fail and say why. The caller must release the client.
//
// addrs are tried besides the addresses in Config.Directory, as "tcp!127.0.0.1:4711" or
// "unix!/run/vat.sock". ctx is checked only once, at the start.
func (v *Vat) Bootstrap(ctx context.Context, peer transport.VatID, addrs ...string) (c capnp.Client) {
	if err := ctx.Err(); err != nil {
		return capnp.ErrorClient(err)
	}
	if _, err := transport.ParseVatID(string(peer)); err != nil && !peer.IsTwoParty() {
		return capnp.ErrorClient(err) // such as the name of a member
	}
	v.local.Loop.Run(func() { c = v.local.Client(v.peers.Bootstrap(rpc.VatID(peer), addrs)) })
	return c
}

// HostOf returns the vat that calls on c go to now: the host of its object, or a vat that forwards them. For a promise, and
// once the session with the host has ended, it returns v itself. Client.Resolve waits until the host is known.
func (v *Vat) HostOf(c capnp.ClientKind) transport.VatID {
	to, id := v.local.Find(capnp.Client(c)), v.ID()
	v.local.Loop.Run(func() {
		if s := session.HostOf(to); s != nil {
			id = transport.VatID(s.Peer())
		}
		to.Release()
	})
	return id
}

// EndSession ends the session with peer, if there is one. Calls in flight fail as disconnected, and
// say reason. If it is not certain that the session must end, call Suspect.
func (v *Vat) EndSession(peer transport.VatID, reason string) {
	v.peers.EndSession(rpc.VatID(peer), reason)
}

// Suspect checks whether peer is alive, and ends the session with it if it does not answer within
// Limits.Probe. If a check is running already, that can take twice as long. Suspect does not wait.
// Call it for reports that may be false, as from cluster.Config.OnFailed.
func (v *Vat) Suspect(peer transport.VatID, reason string) {
	v.peers.Suspect(rpc.VatID(peer), reason)
}

// Exceeded returns how often each limit refused something or ended a session. The keys are the
// names of the fields in Limits or transport.Limits. "refused Accepts" is how often a vat asked for
// a provision meant for another vat.
func (v *Vat) Exceeded() (counts map[string]uint64) {
	v.local.Loop.Run(func() { counts = maps.Clone(v.core.Exceeded()) })
	if n := v.local.Refused(); n > 0 {
		counts["Questions"] += n
	}
	return counts
}

// Refused returns how many calls were refused for a limit before they could run, by method. The methods
// have ids but no names. Beyond the first 1,024 methods, refusals count for the zero method.
func (v *Vat) Refused() map[capnp.Method]uint64 {
	counts := map[capnp.Method]uint64{}
	v.local.Loop.Run(func() {
		for m, n := range v.core.Refused() {
			counts[capnp.Method{InterfaceID: m.Interface, MethodID: m.Ordinal}] = n
		}
	})
	return counts
}

// Handoffs returns how the handoffs to v have ended so far.
func (v *Vat) Handoffs() (h Handoffs) {
	v.local.Loop.Run(func() {
		n := v.core.Handoffs()
		h = Handoffs{n[session.HandoffAccepted], n[session.HandoffRelayed], n[session.HandoffBroken]}
	})
	return h
}

// Shutdown waits until the calls in flight are answered, in both directions, and then closes the vat.
// If ctx ends first, it closes the vat at once. The error wraps the cause of ctx, and names the peers
// of the calls.
//
// Meanwhile, new calls and connections of peers are refused. Exceptions are calls on objects that
// this vat passed in the parameters of a call that is still open. Local code can still make calls,
// because running methods may need to. Shutdown does not wait for Vat.Watch. Methods that run as
// long as their clients want need GoUntilShutdown.
func (v *Vat) Shutdown(ctx context.Context) error {
	v.local.Stop()
	err := errors.Join(v.peers.Drain(ctx), v.holds.wait(ctx))
	return errors.Join(err, v.Close())
}

// Close ends the vat at once: its sessions, its network and its goroutines. Calls in flight fail as
// disconnected: Shutdown waits for them. Close does not wait for methods of objects. It may be
// called again.
func (v *Vat) Close() error {
	v.closing.Do(func() {
		v.local.Stop()
		v.closeErr = v.peers.CloseAll()
		v.end()
	})
	return v.closeErr
}

// end ends all parts of v except its sessions and its network.
func (v *Vat) end() {
	v.mu.Lock()
	v.cancel()
	v.mu.Unlock()
	v.endRelays()
	v.endGuards()
	v.goroutines.Wait()
	if v.offered != nil {
		v.local.Loop.Run(v.offered.Release)
	}
	v.local.Close()
	v.endObjects(rpc.Closing("the vat is closing"))
	v.bootstrap.Release()
	v.system.Shutdown()
}

// Context returns a context that ends when Shutdown or Close begins, for goroutines that belong to v. errors.Is finds ErrClosed in
// its cause. Methods that run as long as their clients want use GoUntilShutdown.
func (v *Vat) Context() context.Context { return v.local.Stopping() }

// Done returns a channel that is closed when the vat closes, even if an object's failure closed it.
func (v *Vat) Done() <-chan struct{} { return v.ctx.Done() }

// Err returns the failure that was escalated to the vat. It is nil after an ordinary Close.
func (v *Vat) Err() error {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.failure
}

// ActorSystem returns the protoactor system that the vat lives in. Its Root can spawn plain actors.
// They are not part of the vat: protoactor supervises them, and Close does not stop them. See
// actors.Ask to serve a capability with a plain actor, and actors.PipeTo to call capabilities from
// one.
func (v *Vat) ActorSystem() *actor.ActorSystem { return v.system }
