package references

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"encoding/hex"
	"iter"
	"slices"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
	"github.com/vatwork/vatwork/vat/ref/std/persistent"
)

// A storeServer is the interface of a Store for other vats: storeapi.StoreServer.
type storeServer struct{ *Store }

func (x storeServer) Prove(context.Context) (signature []byte, err error) {
	return ed25519.Sign(x.key, proof(string(x.Node.Vat().ID()))), nil
}

func (x storeServer) Restore(ctx context.Context, text []byte) (ref.Ref, error) {
	if len(text) != len(secret{}) {
		return ref.Ref{}, errNone
	}
	vat.Go(ctx)
	c, err := x.restore(ctx, secret(text).digest(), vat.Caller(ctx).ID)
	if err != nil {
		return ref.Ref{}, err
	}
	object := vat.FromClient[ref.Ref](x.Node.Vat(), c)
	context.AfterFunc(ctx, object.Release) // Otherwise the object stays in memory until the next garbage collection.
	return object, nil
}

// restore returns the object of a reference for a vat. The caller must release it.
func (s *Store) restore(ctx context.Context, d digest, caller transport.VatID) (capnp.Client, error) {
	// The lock makes sure that Revoke either finds the reference in use, or has already removed its entry.
	s.revoking.RLock()
	defer s.revoking.RUnlock()
	r, err := s.read(ctx, d)
	if err != nil {
		return capnp.Client{}, err
	}
	if err := refuses(r.Terms, caller, time.Now()); err != nil {
		s.Refused.Add(1)
		s.Logger.Warn("saved reference refused", "reference", d.String(), "label", r.Terms.Label, "peer", string(caller), "err", err)
		return capnp.Client{}, err
	}
	k, _, err := s.readObject(ctx, string(r.Object))
	if err != nil {
		return capnp.Client{}, err
	}
	return s.inUse.client(r, k)
}

const notFor = "the saved reference is not for the vat"

// refuses returns why a vat cannot restore a reference now, or nil.
func refuses(t storeapi.Terms, vat transport.VatID, now time.Time) error {
	switch {
	case hasExpired(t, now):
		return errExpired
	case len(t.Recipients) > 0 && !slices.Contains(t.Recipients, string(vat)):
		return exception.Failed("%s %s", notFor, vat)
	}
	return nil
}

// newSaver returns an object that gives the holders of a reference more references.
func (s *Store) newSaver(held digest) persistentObject {
	return persistent.PersistentFunc(func(ctx context.Context, p saveParams) (r saveResults, err error) {
		vat.Go(ctx)
		r.SturdyRef, err = s.shareByHolder(ctx, held, unsealed(p.SealFor))
		return r, err
	})
}

// shareByHolder saves another reference for a holder of the reference d. The new reference ends with d.
func (s *Store) shareByHolder(ctx context.Context, d digest, t storeapi.Terms) (uri string, err error) {
	if len(d) != sha256.Size { // see ownDigest
		return "", exception.Failed("the host passed this object on without a saved reference: it has to save one by Object.Share")
	}
	from, err := s.read(ctx, d)
	if err != nil {
		return "", err
	}
	root := cmp.Or(digest(from.Root), d)
	counting := &s.counting[root[0]%byte(len(s.counting))]
	counting.Lock()
	defer counting.Unlock()
	all, err := s.digestsAt(ctx, byRoot+string(root))
	if err != nil {
		return "", err
	}
	if len(all) >= MaxSaved {
		return "", exception.Failed("holders have saved %d references by one: at most that many are allowed, until some are revoked or expire", len(all))
	}
	return s.share(ctx, d, t, true)
}

// An adminServer serves the commands `vatnode saved`, and the live page: storeapi.AdminServer.
type adminServer struct{ *Store }

// maxListed is how many references or keys a caller gets at once.
const maxListed = 256

func (a adminServer) List(ctx context.Context, after []byte) (references []storeapi.Listed, hasMore bool, err error) {
	vat.Go(ctx)
	for l, err := range a.Store.List(ctx, string(after)) {
		if err != nil || len(references) == maxListed {
			return references, err == nil, err
		}
		references = append(references, l)
	}
	return references, false, nil
}

func (a adminServer) Revoke(ctx context.Context, id string) (found bool, err error) {
	vat.Go(ctx)
	return a.Store.Revoke(ctx, id)
}

// List yields the references whose digests are greater than after, in order. A damaged one only has its digest.
func (s *Store) List(ctx context.Context, after string) iter.Seq2[storeapi.Listed, error] {
	return func(yield func(storeapi.Listed, error) bool) {
		holders := s.inUse.holders()
		for e, err := range s.database().Range(ctx, references, references+after) {
			if err != nil && !storage.IsDamaged(err) {
				yield(storeapi.Listed{}, err)
				return
			}
			l := storeapi.Listed{Digest: []byte(e.Key[len(references):]), Kind: "?"}
			l.Holders = holders[digest(l.Digest)]
			if err == nil {
				if r, err := decode(digest(l.Digest), e.Value); err == nil {
					l.Reference = r.Reference
				}
			}
			if k, _, err := s.readObject(ctx, string(l.Reference.Object)); err == nil {
				l.Kind = k.Name
			}
			if !yield(l, nil) {
				return
			}
		}
	}
}

// Revoke ends the reference with the given URI or id, and all references that its holders have saved.
func (s *Store) Revoke(ctx context.Context, id string) (found bool, err error) {
	d, err := s.find(ctx, id)
	if err != nil || d == "" {
		return false, err
	}
	return true, s.revoke(ctx, errRevoked, d)
}

// Share returns another URI for the object of a reference. The new reference is independent.
func (s *Store) Share(ctx context.Context, id string, t storeapi.Terms) (uri string, err error) {
	d, err := s.find(ctx, id)
	if err != nil {
		return "", err
	}
	return s.share(ctx, d, t, false)
}

// find returns the digest of the reference with the given URI or id, or "" if there is none.
func (s *Store) find(ctx context.Context, id string) (digest, error) {
	id = strings.TrimSpace(id)
	if strings.HasPrefix(id, Scheme) {
		key, secret, err := parse(id)
		if err != nil {
			return "", err
		}
		if !key.Equal(s.public()) {
			return "", exception.Failed("the saved reference is one of another store")
		}
		if _, err := s.read(ctx, secret.digest()); err == errNone {
			return "", nil
		} else if err != nil && !storage.IsDamaged(err) { // Damaged references can be revoked, too.
			return "", err
		}
		return secret.digest(), nil
	}
	prefix, err := hex.DecodeString(id)
	if err != nil || len(prefix) < 4 {
		// The error leaves out the text, which may have a secret.
		return "", exception.Failed("a text of %d bytes is no saved reference: want its URI, or the id that the list shows", len(id))
	}
	found, err := s.digestsAt(ctx, references+string(prefix))
	switch {
	case err != nil || len(found) == 0:
		return "", err
	case len(found) > 1:
		return "", exception.Failed("%d references begin with %s: give more digits", len(found), id)
	}
	return digest(prefix) + found[0], nil
}
