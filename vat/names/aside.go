package names

import (
	"context"

	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// An aside is a publication that an operator has withdrawn, and may put back.
type aside struct {
	object ref.Ref
	role   Role
}

// SetAside withdraws a name that the node has published, but keeps its object. With isAside false, it publishes that object again.
// It returns false if there is no such name. The node's own Publish or Withdraw of the name releases the object, and so does Close.
func (r *Registry) SetAside(ctx context.Context, name string, isAside bool) (found bool, err error) {
	r.mu.Lock()
	x, wasAside := r.aside[name]
	p := r.heldLocked(name)
	isOwn := p != nil && p.own.Publisher == r.cfg.ID
	switch {
	case isAside && isOwn:
		r.aside[name] = aside{kernel.Copy(p.published), p.own.Role}
		r.mu.Unlock()
		x.object.Release()
		p.withdraw(ctx)
		return true, nil
	case !isAside && wasAside:
		object := kernel.Copy(x.object)
		r.mu.Unlock()
		_, err := r.publish(ctx, name, object, r.cfg.ID, x.role)
		return true, err
	}
	r.mu.Unlock()
	if isAside && !wasAside {
		return r.Withdraw(ctx, name, r.cfg.ID) // for its error
	}
	return wasAside || isOwn, nil
}

// dropAside releases the object that was set aside under a name, and reports whether there was one.
func (r *Registry) dropAside(name string) bool {
	r.mu.Lock()
	x, has := r.aside[name]
	delete(r.aside, name)
	r.mu.Unlock()
	x.object.Release()
	return has
}
