package guests

import (
	"context"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Cluster finds the stores of other nodes. A URI names only a few nodes, and its store may have moved to another one
// since. So any member admits the guest if the store's node agrees, and then introduces it to that node.
type Cluster interface {
	Vat() *vat.Vat
	Directory() names.Directory
}

// Lookup returns the object that another node has published for its store. The caller must release it.
func Lookup(ctx context.Context, in Cluster, name string) (ref.Ref, error) {
	d := in.Directory()
	defer d.Release()
	c, err := names.Lookup[ref.Ref](ctx, d, name)
	if err != nil {
		return c, ErrNoStore
	}
	return c, nil
}

// inviteRemote is like Store.Invite, for a store at another node. The invitation lasts until connected ends at most.
func inviteRemote(ctx, connected context.Context, in Cluster, name string, peer transport.VatID, proof string) (Invitation, error) {
	if !storeapi.IsStore(name) {
		return Invitation{}, ErrNoStore
	}
	c, err := Lookup(ctx, in, storeapi.LinksName(name))
	if err != nil {
		return Invitation{}, err
	}
	links := storeapi.Links{Ref: c}
	group, err := links.Invite(ctx, string(peer), []byte(proof))
	if err != nil {
		links.Release()
		if code := vat.CodeOf(err); code != "" { // The rest of the text names nodes, which strangers need not learn.
			return Invitation{}, code
		}
		return Invitation{}, ErrNoStore
	}
	until, end := context.WithCancel(connected)
	go func() {
		defer end()
		defer links.Release()
		_ = links.UntilEnded(until, string(peer), []byte(proof)) // An error ends it, too: the guest can come again.
	}()
	return Invitation{Group: string(group), Until: []context.Context{until}}, nil
}
