package names

import (
	"slices"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/vatnet"
)

// This file tells reconnecting references that their name leads to another object. The former holder watches the name for
// all of them, so a reference needs no watch of its own.

// superseded is the code of the error with which a host reports that.
const superseded errcode.Code = "name was published again"

// A lease is the host capability in the offers of one published object. Registry.mu guards it.
type lease struct {
	client     capnp.WeakClient
	object     *publishedObject
	superseded chan struct{}
}

// publishedObject stands for the time that a publication has one capability.
type publishedObject struct {
	// Other vats are also told when this node stops. Its own references keep working.
	forOthers, forSelf *lease

	hasEnded bool
}

// leaseLocked returns the host capability for an offer of p. The caller must hold mu, and release the result.
func (r *Registry) leaseLocked(p *publication, isForSelf bool) capnp.Client {
	current := &p.object.forOthers
	if isForSelf {
		current = &p.object.forSelf
	}
	if l := *current; l != nil {
		if c, ok := l.client.AddRef(); ok && c.IsValid() {
			return c
		}
	}
	name, l := p.own.Name, &lease{object: p.object, superseded: make(chan struct{})}
	server := &hostServer{name: r.cfg.Name, superseded: l.superseded}
	var node capnp.Client // makes Retire wait
	if !isForSelf {
		node, server.stopping = r.host.AddRef(), r.hostServer.stopping
	}
	server.onUnused = func() {
		node.Release()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.removeLeasesLocked(name, func(x *lease) bool { return x == l })
	}
	c := capnp.Client(vatnet.Watched_ServerToClient(server))
	l.client, *current = c.WeakRef(), l
	r.leases[name] = append(r.leases[name], l)
	return c
}

// supersedeLocked ends the leases of objects that have lost a name, if another object has it. Until then, references keep
// calling them. The caller must hold mu.
func (r *Registry) supersedeLocked(name string) {
	if len(r.leases[name]) == 0 {
		return
	}
	if now, _ := r.table.find(name); now.State != Live {
		return
	}
	r.removeLeasesLocked(name, func(l *lease) bool {
		if l.object.hasEnded {
			close(l.superseded)
		}
		return l.object.hasEnded
	})
}

func (r *Registry) removeLeasesLocked(name string, remove func(*lease) bool) {
	if r.leases[name] = slices.DeleteFunc(r.leases[name], remove); len(r.leases[name]) == 0 {
		delete(r.leases, name)
	}
}
