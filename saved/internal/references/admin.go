package references

import (
	"context"
	"encoding/hex"
	"errors"
	"iter"
	"strings"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/internal/link"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat"
)

// An adminServer serves the commands `vatnode saved`, and the live page: storeapi.AdminServer.
type adminServer struct{ *Store }

// maxListed is how many references a caller gets at once.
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
		for e, err := range s.database().Range(ctx, diskkey.References, diskkey.References+after) {
			if err != nil && !storage.IsDamaged(err) {
				yield(storeapi.Listed{}, err)
				return
			}
			d := link.Digest(e.Key[len(diskkey.References):])
			l := storeapi.Listed{Digest: []byte(d), Kind: "?", Holders: holders[d]}
			if r, damage := decode(d, e.Value); err == nil && damage == nil {
				l.Reference = r.Reference
			}
			if t, err := s.readTarget(ctx, string(l.Reference.Object)); err == nil {
				l.Kind = t.name()
			}
			if !yield(l, nil) {
				return
			}
		}
	}
}

// Revoke ends the reference with the given URI or id, and all references that its holders have saved.
func (s *Store) Revoke(ctx context.Context, id string) (found bool, err error) {
	d, found, err := s.find(ctx, id)
	switch {
	case err != nil:
		return false, err
	case !found:
		return false, s.awaitRevoked(ctx, d)
	}
	return true, s.revokeAndWait(ctx, d)
}

// find returns the digest of the reference with the given URI or id. If there is none, it returns as much of the digest as id has.
func (s *Store) find(ctx context.Context, id string) (_ link.Digest, exists bool, _ error) {
	id = strings.TrimSpace(id)
	if strings.HasPrefix(id, link.Scheme) {
		return s.findURI(ctx, id)
	}
	prefix, err := hex.DecodeString(id)
	if err != nil || len(prefix) < 4 {
		// The error leaves out the text, which may have a secret.
		return "", false, storeapi.Refuse(storeapi.InvalidArgument, "a text of %d bytes is no saved reference: want its URI, or the id that the list shows", len(id))
	}
	found, err := s.digestsAt(ctx, diskkey.References+string(prefix))
	switch {
	case err != nil || len(found) == 0:
		return link.Digest(prefix), false, err
	case len(found) > 1:
		return "", false, storeapi.Refuse(storeapi.InvalidArgument, "%d references begin with %s: give more digits", len(found), id)
	}
	return link.Digest(prefix) + found[0], true, nil
}

func (s *Store) findURI(ctx context.Context, uri string) (_ link.Digest, exists bool, _ error) {
	key, secret, err := link.Parse(uri)
	if err != nil {
		return "", false, err
	}
	if !key.Equal(s.public()) {
		return "", false, storeapi.Refuse(storeapi.InvalidArgument, "the saved reference is one of another store")
	}
	switch _, err := s.read(ctx, secret.Digest()); {
	case errors.Is(err, link.ErrNone):
		return secret.Digest(), false, nil
	case err != nil && !storage.IsDamaged(err): // Damaged references can be revoked, too.
		return "", false, err
	}
	return secret.Digest(), true, nil
}
