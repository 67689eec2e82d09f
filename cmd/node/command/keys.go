package command

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// lookupKey returns the object by key that a name such as room/plans stands for. The caller must release it. unpublished says that
// nothing is published under the name, and is returned if the name has no key.
func (q *query) lookupKey(ctx context.Context, name string, unpublished error) (c ref.Ref, err error) {
	kind, key, isKey := strings.Cut(name, "/")
	if !isKey {
		return c, unpublished
	}
	if !saved.IsServed(ctx, q, kind) {
		return c, fmt.Errorf("%v, and %w", q.noKind(ctx, kind), unpublished)
	}
	err = vat.Retry(ctx, func() (err error) { // The object may be moving to another node.
		c, err = saved.Lookup[ref.Ref](ctx, q, kind, key)
		return err
	})
	return c, plain(err)
}

// noKind returns the error for a kind that no node serves. It lists the kinds that are served.
func (q *query) noKind(ctx context.Context, kind string) error {
	records, _ := names.List(ctx, q.directory) // The error is just less helpful without them.
	var kinds []string
	for _, r := range records {
		if other, isKind := strings.CutPrefix(r.Name, storeapi.GroupName("")); isKind && r.State == names.Live {
			kinds = append(kinds, other)
		}
	}
	text := fmt.Sprintf("no node serves durable objects of the kind %q", kind)
	if len(kinds) > 0 {
		text += " (the kinds are: " + strings.Join(slices.Compact(kinds), ", ") + ")" // A group has several records.
	}
	return &notFound{text}
}

// mayGetServed reports whether it makes sense to wait for a kind. A kind that the cluster doesn't know is probably mistyped, unless the node
// has just started: a program serves its kinds only some time after that.
func (q *query) mayGetServed(ctx context.Context, kind string) bool {
	if r, err := names.Describe(ctx, q.directory, storeapi.GroupName(kind)); err == nil && r.State != names.Absent {
		return true
	}
	status, err := q.node.Status(ctx)
	return err == nil && time.Since(time.Unix(0, status.Started)) < q.timeout
}

// awaitKind waits until a node serves a kind, or ctx ends. Without --wait, it returns at once if the kind is probably mistyped.
func (q *query) awaitKind(ctx context.Context, kind string) {
	if !q.hasWait && !q.mayGetServed(ctx, kind) {
		return
	}
	defer q.sayIfSlow("waiting up to %v for a node that serves objects of the kind %q", q.timeout, kind)()
	for r, err := range names.Watch(ctx, q.directory, storeapi.GroupName(kind)) {
		if err != nil || r.State == names.Live {
			return
		}
	}
}

// describeKey returns where an object by key is: see lookupKey.
func (q *query) describeKey(ctx context.Context, of string, unpublished error) (n name, err error) {
	c, err := q.lookupKey(ctx, of, unpublished)
	if err != nil {
		return n, err
	}
	defer c.Release()
	host, err := vatwork.HostOf(ctx, q, c)
	if err != nil {
		return n, plain(err)
	}
	members, err := q.node.Members(ctx)
	n = name{Name: of, State: names.Live.String(), Holder: string(host)}
	for _, m := range members {
		if m.ID == n.Holder {
			n.Node = m.Name
		}
	}
	return n, plain(err)
}

// Control implements control.Proxied.
func (q *query) Control() control.Control { return q.node }
