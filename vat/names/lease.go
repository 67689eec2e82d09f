package names

import (
	"slices"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// This file tells reconnecting references that their name leads to another object. The former holder watches the name for
// all of them, so a reference needs no watch of its own.

// superseded is the code of the error with which a host reports that.
const superseded errcode.Code = "name was published again"

// A lease is the host capability in the offers of one published object. Registry.mu guards it.
type lease struct {
	server     engine.Weak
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
func (r *Registry) leaseLocked(p *publication, isForSelf bool) (x ref.Ref) {
	current := &p.object.forOthers
	if isForSelf {
		current = &p.object.forSelf
	}
	if l := *current; l != nil {
		if x = revive(l.server); x.IsValid() {
			return x
		}
	}
	name, l := p.own.Name, &lease{object: p.object, superseded: make(chan struct{})}
	server := &hostServer{name: r.cfg.Name, superseded: l.superseded}
	var node ref.Ref // makes Retire wait
	if !isForSelf {
		node, server.stopping = kernel.Copy(r.host), r.hostServer.stopping
	}
	x, l.server = server.serve(func() {
		node.Release()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.removeLeasesLocked(name, func(other *lease) bool { return other == l })
	})
	*current = l
	r.leases[name] = append(r.leases[name], l)
	return x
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
