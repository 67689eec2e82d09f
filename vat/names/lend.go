package names

import (
	"context"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/gocapnp"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// A stopping node's last calls may wait for a callback to one of its own names. If that name has no other host, the
// callback would wait for the node's restart, and the restart for the callback. So a lookup that finds a name gone asks
// the former holder as a last resort, which lends the object if its vat expects a callback. The next Retire recalls it.

// lastResort is a metadata key. On a lookup for a reconnecting reference, it says that calls wait. On a get, it asks for
// a loan. Earlier releases ignore it.
const lastResort = "vatwork-last-resort"

func asLastResort(ctx context.Context) context.Context { return vat.WithMetadata(ctx, lastResort, "1") }

// isLastResort reports whether the call of a method was made with asLastResort.
func isLastResort(ctx context.Context) bool { return vat.Metadata(ctx)[lastResort] != "" }

// stillStopping is the code of a failed lookup whose former holder may lend the object a moment later.
const stillStopping vat.ErrorCode = "node is stopping"

const (
	// borrowPause is the longest pause between such lookups.
	borrowPause = 100 * time.Millisecond

	// borrowPatience is how long a lookup waits for the former holder.
	borrowPatience = time.Second

	// lendBusyAfter is how long a busy object is withheld. Until then, calls on it are more likely to be new work than
	// callbacks, and the calls that keep it busy may finish without them.
	lendBusyAfter = time.Second
)

// borrow returns the object of a name that is gone, if its holder is still connected and lends it.
func (r *Registry) borrow(ctx context.Context, gone Record, q query) (offer, error) {
	err := disconnected("%q is gone: %s", q.name, gone.Why)
	if q.isLive && !q.isAwaited || !r.isConnectedToStopping(gone) {
		return offer{Record: gone}, err
	}
	ctx, cancel := context.WithTimeout(ctx, borrowPatience)
	defer cancel()
	if o, _ := r.getAt(asLastResort(ctx), gone.Holder, q); o.cap.IsValid() {
		o.Record = gone
		return o, nil
	}
	return offer{Record: gone}, &exc.Exception{Type: exc.Disconnected, Cause: codedError{err, stillStopping}}
}

// A codedError has a code that is not part of its text.
type codedError struct {
	error
	code vat.ErrorCode
}

func (e codedError) Unwrap() []error { return []error{e.error, e.code} }

// isConnectedToStopping reports whether the holder of a record has departed, but still has a session with this node.
func (r *Registry) isConnectedToStopping(gone Record) (is bool) {
	r.mu.Lock()
	holder := r.table.others[gone.Holder]
	hasDeparted := holder != nil && !holder.isAlive()
	r.mu.Unlock()
	if hasDeparted {
		local := r.adapter()
		local.Loop.Run(func() { is = local.Core.HasOpenSession(rpc.VatID(gone.Holder)) })
	}
	return is
}

// adapter returns the inside of the registry's vat.
func (r *Registry) adapter() *gocapnp.Adapter {
	<-r.ready
	d := r.Local()
	defer d.Release()
	return gocapnp.AdapterOf(capnp.Client(d))
}

// lend returns the offer of a node that has retired, if its vat expects a callback from q.client.
func (r *Registry) lend(q query) (offer, error) {
	local, isLent := r.adapter(), false
	r.mu.Lock()
	p := r.heldLocked(q.name)
	if p == nil || r.retired.IsZero() || r.ctx.Err() != nil {
		r.mu.Unlock()
		return offer{}, errClosing
	}
	o, isUrgent := offer{cap: p.published.AddRef()}, !q.isLive || time.Since(r.retired) >= lendBusyAfter
	if q.isLive { // The loan is listed first, so that a concurrent Retire can't miss it.
		h := newHostServer(r.cfg.Name)
		h.onUnused = func() {
			r.mu.Lock()
			delete(r.hosts, h)
			r.mu.Unlock()
			local.Loop.Do(turns.Func(func() {
				if isLent {
					local.Core.EndLoan()
				}
			}))
		}
		o.host, r.hosts[h] = capnp.Client(vatnet.Watched_ServerToClient(h)), true
	}
	r.mu.Unlock()
	object := local.Find(o.cap)
	local.Loop.Run(func() {
		defer object.Release()
		if isLent = local.Core.MayLend(rpc.VatID(q.client), object, isUrgent); isLent && q.isLive {
			local.Core.Lend()
		}
	})
	if !isLent {
		o.release()
		return offer{}, errClosing
	}
	return o, nil
}
