package link

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"errors"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/admitctx"
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/follow"
	"github.com/vatwork/vatwork/internal/node/guests"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

func init() { capability.DeclareClass(stop.Background, storeapi.GrantsMethods(nil, nil), "open") }

// A front takes the place of a store for programs outside the cluster that have the link of a grant. Only members follow shards, so
// its node does that for them. It has no state: the object's node decides everything but who knows the secret.
type front struct{ node guests.Node }

// Front returns a node's front.
func Front(node guests.Node) guests.Store { return front{node} }

// Invite implements guests.Store. The ticket has the token, which gets a guest into the node, but no further.
func (f front) Invite(ctx context.Context, peer transport.VatID, proof string) (none guests.Invitation, _ error) {
	token, err := storeapi.ParseGrantToken([]byte(proof))
	if err != nil {
		return none, RefusedUnknown
	}
	object, err := f.follow(ctx, token, peer)
	switch {
	case errors.Is(err, Gone):
		return none, RefusedUnknown
	case errors.Is(err, refusedVat):
		return none, refusedFor(peer)
	case err != nil:
		return none, RefusedForNow(err)
	}
	defer object.Release()
	until, end := context.WithCancel(admitctx.GuestOf(ctx).Connected)
	ended := vat.Watch(until, f.node.Vat(), object)
	go func() {
		defer end()
		<-ended
	}()
	return guests.Invitation{Group: token.ObjectID() + token.Row.Family(), Until: []context.Context{until}}, nil
}

// Published implements guests.Store.
func (f front) Published() ref.Ref { return storeapi.NewGrants(f).Ref }

// Open implements storeapi.GrantsServer.
func (f front) Open(ctx context.Context, encoded, key, signature []byte, isLive bool) (ref.Ref, error) {
	token, err := storeapi.ParseGrantToken(encoded)
	if err != nil {
		return ref.Ref{}, err
	}
	holder := Caller(ctx)
	if len(key) != ed25519.PublicKeySize || sha256.Sum256(key) != token.Digest || !ed25519.Verify(key, grantProof(string(holder)), signature) {
		return ref.Ref{}, exception.Failed("saved: the vat %s has not proved that it has the link: it must present the link to a node directly", holder)
	}
	vat.Go(ctx)
	var c ref.Ref
	if isLive {
		c, err = f.follow(ctx, token, holder)
	} else if err = f.checkKind(ctx, token); err == nil {
		c, err = routerOf(f.node).RestoreGrant(ctx, token, holder)
	}
	if err != nil {
		return ref.Ref{}, err
	}
	return vat.Give(ctx, c), nil
}

// follow returns a live reference to the object of a grant, once the object's node has accepted it. The caller must release it.
func (f front) follow(ctx context.Context, token storeapi.GrantToken, holder transport.VatID) (ref.Ref, error) {
	if err := f.checkKind(ctx, token); err != nil {
		return ref.Ref{}, err
	}
	c := routerOf(f.node).Grant(token, holder)
	if err := follow.Probe(ctx, c); err != nil {
		c.Release()
		return ref.Ref{}, err
	}
	return c, nil
}

// checkKind returns an error unless some node serves the token's kind. A stranger must not make this node wait for any other.
func (f front) checkKind(ctx context.Context, token storeapi.GrantToken) error {
	d := f.node.Directory()
	defer d.Release()
	if r, err := names.Describe(ctx, d, storeapi.GroupName(token.Kind)); err != nil || r.State != names.Live {
		return exception.Disconnected("saved: no node serves the object of the link at the moment")
	}
	return nil
}
