package names

import (
	"context"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// A stopping node's last calls may wait for a callback to one of its own names. If that name has no other host, the
// callback would wait for the node's restart, and the restart for the callback. So a lookup that finds no host asks the
// stopping holders as a last resort. Their vats decide: see shutdown.Sequence.Admit.

// lastResort is a metadata key. On a lookup for a reconnecting reference, it says that calls wait. On a get, it asks a
// stopping holder for its object.
const lastResort = "vatwork-last-resort"

// The values of lastResort. A get can't rely on its own drain token, because a stopping node that looks a name up for
// another vat adds one.
const (
	forAnyCalls   = "1"
	forTokenCalls = "token"
)

// stillStopping is the code of a failed lookup whose former holder is still there, and may answer otherwise a moment later.
const stillStopping errcode.Code = "node is stopping"

const (
	// lastResortPause is the longest pause between such lookups.
	lastResortPause = 100 * time.Millisecond

	// lastResortPatience is how long a lookup waits for a former holder.
	lastResortPatience = time.Second
)

// askStopping returns the offer of a stopping holder, after a lookup has failed with err. Its record is Gone.
func (r *Registry) askStopping(ctx context.Context, q query, missing offer, err error) (offer, error) {
	if q.isLive && !q.isAwaited {
		return missing, err
	}
	holders := r.formerHolders(q)
	asked := holders
	if q.hasToken && len(holders) == 0 {
		asked = r.possibleHolders(q.name)
	}
	for _, held := range asked {
		if o := r.askHolder(ctx, held, q); o.cap.IsValid() {
			o.Record, o.State = held, Gone
			return o, nil
		}
	}
	mayAnswerLater := func(held Record) bool { // A holder that asks another member knows best about itself.
		return (held.Holder != q.client || q.client == r.cfg.ID) && r.isConnected(held)
	}
	if slices.ContainsFunc(holders, mayAnswerLater) {
		err = &exc.Exception{Type: exc.Disconnected, Cause: errcode.With(err, stillStopping)}
	}
	return missing, err
}

func (r *Registry) askHolder(ctx context.Context, held Record, q query) offer {
	if held.Holder == r.cfg.ID {
		o, _ := r.offerAsLastResort(q)
		return o
	}
	use := forAnyCalls
	if q.hasToken {
		use = forTokenCalls
	}
	ctx, cancel := context.WithTimeout(vat.WithMetadata(ctx, lastResort, use), lastResortPatience)
	defer cancel()
	if !r.isConnected(held) {
		addresses := kernel.Of(r.vatWhenReady()).Peers.AddressesOfLeaver(rpc.VatID(held.Holder))
		if !q.hasToken || len(addresses) == 0 { // Only a token suggests that the holder is still there.
			return offer{}
		}
		defer vat.Bootstrap[ref.Ref](ctx, r.vat, held.Holder, addresses...).Release()
	}
	o, _ := r.getAt(ctx, held.Holder, q)
	return o
}

// formerHolders returns the records of a name whose holders may be stopping: those that have left the cluster, and those that
// the lookup has just asked in vain, because gossip may not have reported yet that they have.
func (r *Registry) formerHolders(q query) []Record {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := r.table.choices(q.name, q.client, q.turn)
	for _, held := range r.table.group(q.name) {
		if held.State == Gone && !slices.Contains(all, held) {
			all = append(all, held)
		}
	}
	return slices.DeleteFunc(all, func(held Record) bool { // These have lost their object.
		return held.State == Gone && (held.Holder == r.cfg.ID || r.table.isAlive(held.Holder))
	})
}

// possibleHolders returns a record for each stopping member. A node never learns the names of those that left before it joined.
func (r *Registry) possibleHolders(name string) (all []Record) {
	for _, peer := range kernel.Of(r.vatWhenReady()).Core.Drain.StoppingPeers() {
		if id := transport.VatID(peer); r.cfg.Member(id) != "" {
			all = append(all, Record{Name: name, State: Gone, Holder: id, Publisher: id})
		}
	}
	return all
}

// isConnected reports whether the holder of a record can be asked without a dial.
func (r *Registry) isConnected(held Record) (is bool) {
	local := kernel.Of(r.vatWhenReady()).Local
	local.Loop.Run(func() { is = held.Holder == r.cfg.ID || local.Core.HasOpenSession(rpc.VatID(held.Holder)) })
	return is
}

// hasToken reports whether the method with ctx works for a stopping vat.
func (r *Registry) hasToken(ctx context.Context) bool {
	select {
	case <-r.ready:
		return kernel.Of(r.vat).Stop.HasToken(ctx)
	default:
		return false
	}
}

// offerAsLastResort returns this node's offer for a lookup that has found no other host.
func (r *Registry) offerAsLastResort(q query) (offer, error) {
	isDraining := kernel.Of(r.vatWhenReady()).Local.IsDraining()
	r.mu.Lock()
	if r.host.IsValid() { // The node has not retired yet.
		defer r.mu.Unlock()
		return r.offerLocked(q)
	}
	p := r.heldLocked(q.name)
	if p == nil || !isDraining || r.ctx.Err() != nil {
		r.mu.Unlock()
		return offer{}, errClosing
	}
	o := offer{cap: kernel.Copy(p.published)}
	r.mu.Unlock()

	var object *engine.Ref
	if q.isLive { // Otherwise the vat judges each call.
		object = engine.RefIn(o.cap)
	}
	pass := kernel.Of(r.vat).Stop.Admit(stop.Applicant{Peer: string(q.client), HasToken: q.hasToken}, object)
	switch {
	case pass == nil:
		o.release()
		return offer{}, errClosing
	case q.isLive:
		o.host, _ = (&hostServer{name: r.cfg.Name, stopping: pass.Recalled}).serve(pass.End)
	default:
		pass.End()
	}
	return o, nil
}
