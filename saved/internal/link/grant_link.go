package link

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/follow"
	"github.com/vatwork/vatwork/saved/internal/route"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// The link of a grant has a storeapi.GrantTarget where other URIs have their store's key:
//
//	vatwork:grant.TARGET/SECRET/NODE…
//
// A grant has no store whose key could vouch for a node, so its holder never sends
// the secret. The secret generates a key pair instead, with which the holder signs its own vat id.

// A grantLink is a parsed link.
type grantLink struct {
	token storeapi.GrantToken
	key   ed25519.PrivateKey
}

func newGrantLink(t storeapi.GrantTarget, s Secret) grantLink {
	seed := sha256.Sum256(append([]byte("vatwork/1 grant key:"), s[:]...))
	key := ed25519.NewKeyFromSeed(seed[:])
	return grantLink{storeapi.GrantToken{GrantTarget: t, Digest: sha256.Sum256(key.Public().(ed25519.PublicKey))}, key}
}

// NewGrantLink returns a link with a new secret, and its token. nodes are as for Format.
func NewGrantLink(t storeapi.GrantTarget, nodes []string) (link string, _ storeapi.GrantToken) {
	s := NewSecret()
	return formatAt(storeapi.GrantScheme+encode(t.Bytes()), s, nodes), newGrantLink(t, s).token
}

func parseGrant(uri string) (grantLink, error) {
	first, s, isURI := split(uri, storeapi.GrantScheme)
	target, isTarget := storeapi.ParseGrantTarget(first)
	if !isURI || !isTarget {
		return grantLink{}, storeapi.Refuse(storeapi.InvalidArgument,
			"saved: a text of %d bytes is no link of a grant, or was not copied as it is: want %sOBJECT/SECRET, with 22 characters in SECRET", len(uri), storeapi.GrantScheme)
	}
	return newGrantLink(target, s), nil
}

// grantProof returns the text that the holder of a link signs.
func grantProof(holder string) []byte { return []byte("vatwork/1 grant:" + holder) }

// present opens the grant at a node's storeapi.Grants, which it borrows. The caller must release the result.
func (l grantLink) present(ctx context.Context, v *vat.Vat, front ref.Ref, isLive bool) (ref.Ref, error) {
	object := storeapi.Grants{Ref: front}.Open(ctx, l.token.Bytes(), l.key.Public().(ed25519.PublicKey), ed25519.Sign(l.key, grantProof(string(v.ID()))), isLive)
	defer object.Release()
	if err := object.Resolve(ctx); err != nil {
		return ref.Ref{}, err
	}
	return kernel.Keep(v, object), nil
}

func routerOf(at vatwork.Finder) *route.Router { return route.Of(at.Vat(), at.Directory) }

// liveGrant is Live for a grant. A member follows the object itself. Any other program asks one of its nodes to.
func liveGrant(at vatwork.Finder, uri string) ref.Ref {
	l, err := parseGrant(uri)
	switch {
	case err != nil:
		return ref.Broken(err)
	case kernel.Of(at.Vat()).IsMember:
		return routerOf(at).Grant(l.token, "")
	}
	return names.FindBehind[ref.Ref](at.Vat(), directoryFor(at, uri), storeapi.GrantsName, func(ctx context.Context, front ref.Ref) (ref.Ref, error) {
		follow.MarkDurable(ctx)
		return l.present(ctx, at.Vat(), front, true)
	})
}

// RestoreGrant is Restore for a grant.
func RestoreGrant(ctx context.Context, at vatwork.Finder, uri string) (ref.Ref, error) {
	l, err := parseGrant(uri)
	switch {
	case err != nil:
		return ref.Ref{}, err
	case kernel.Of(at.Vat()).IsMember:
		return routerOf(at).RestoreGrant(ctx, l.token, "")
	}
	front, err := findStore(ctx, at.Directory, storeapi.GrantsName)
	if err != nil {
		return ref.Ref{}, err
	}
	defer front.Release()
	return l.present(ctx, at.Vat(), front, false)
}

// RevokeGrant is RevokeLink for a grant.
func RevokeGrant(ctx context.Context, at vatwork.Finder, uri string) (found bool, err error) {
	l, err := parseGrant(uri)
	if err != nil {
		return false, err
	}
	return routerOf(at).RevokeGrant(ctx, l.token)
}
