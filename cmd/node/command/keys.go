package command

import (
	"context"
	"fmt"
	"strings"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// lookupKey returns the object by key that a name such as room/plans stands for. The caller must release it. unpublished says that
// nothing is published under the name, and is returned if the name has no key.
func (q *query) lookupKey(ctx context.Context, name string, unpublished error) (c capnp.Client, err error) {
	kind, key, isKey := strings.Cut(name, "/")
	if !isKey {
		return c, unpublished
	}
	if !saved.IsServed(ctx, q, kind) {
		return c, fmt.Errorf("no node serves objects of the kind %q by key, and %w", kind, unpublished)
	}
	err = vat.Retry(ctx, func() (err error) { // The object may be moving to another node.
		c, err = saved.Lookup[capnp.Client](ctx, q, kind, key)
		return err
	})
	return c, plain(err)
}

// awaitKind waits until a node serves a kind, or ctx ends. A program serves its kinds only some time after its node has started.
func (q *query) awaitKind(ctx context.Context, kind string) {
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
	host, err := q.hostOf(ctx, c)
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

// hostOf returns the vat to which the node sends the calls on c.
func (q *query) hostOf(ctx context.Context, c capnp.Client) (transport.VatID, error) {
	object := vat.FromClient[ref.Ref](q.vat, c.AddRef())
	defer object.Release()
	id, err := q.node.HostOf(ctx, object)
	return transport.VatID(id), err
}
