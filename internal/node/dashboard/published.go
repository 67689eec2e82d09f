package dashboard

import (
	"context"

	"github.com/vatwork/vatwork/internal/node/dashboard/format"
	"github.com/vatwork/vatwork/vat/kernel"
)

// publishedNames maps an actor's name in Vat.Tree to the names under which this node has published it, as one text.
type publishedNames map[string]string

// publications has the names under which this node has published its own objects.
type publications struct {
	actors  publishedNames
	objects map[kernel.ObjectID][]string
}

// published must not be called in a turn of the vat.
func (p *Page) published() publications {
	all := publications{publishedNames{}, map[kernel.ObjectID][]string{}}
	if p.cfg.Held == nil {
		return all
	}
	ctx, cancel := context.WithCancel(p.ctx)
	cancel() // The registry needn't wait for other members to list this node's names.
	for _, r := range p.cfg.Names(ctx) {
		if r.Holder != p.cfg.ID {
			continue
		}
		c, found := p.cfg.Held(r.Name)
		if !found {
			continue
		}
		object, actor := kernel.Of(p.vat).Identify(c)
		c.Release()
		if object != (kernel.ObjectID{}) {
			all.objects[object] = append(all.objects[object], r.Name)
		}
		if actor != "" {
			all.actors[actor] = format.Cut(joinNames(all.actors[actor], r.Name))
		}
	}
	return all
}

// joinNames joins two names of an object, either of which may be empty.
func joinNames(a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + ", " + b
}

// objectLabels returns a function that gives an object's published names and its saved label, or "" if it has neither.
func (p *Page) objectLabels(latest *sample) func(object string) string {
	published, saved := latest.published().actors, p.labels()
	return func(object string) string { return joinNames(published[object], saved.of(object)) }
}
