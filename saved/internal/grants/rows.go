package grants

import (
	"context"
	"crypto/subtle"
	"iter"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/link"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat/ref"
)

const maxChain = 32 // links that are derived from a grant, one from the other; beyond: saved.Save fails

// A row is the entry of a grant or a derived link.
type row struct {
	storeapi.Grant
	id        storeapi.GrantRow
	isDamaged bool // Then only id is set.
	isOrphan  bool // One of its origins is gone. Only families sets it.
}

func decode(id storeapi.GrantRow, value []byte, damage error) *row {
	r := &row{id: id}
	if damage != nil || ref.Unmarshal(value, &r.Grant) != nil || !r.isRoot() && len(r.Origin) != len(id) {
		return &row{id: id, isDamaged: true}
	}
	return r
}

func (r *row) isRoot() bool { return r.id == r.id.Root() }

// origin returns the row that r was derived from, which must be no root.
func (r *row) origin() storeapi.GrantRow { return storeapi.GrantRow(r.Origin) }

// hasDigest reports whether the row is that of the link with a digest.
func (r *row) hasDigest(digest []byte) bool { return subtle.ConstantTimeCompare(r.Digest, digest) == 1 }

// entryKey returns the key of a row of the object with an id.
func entryKey(object string, r storeapi.GrantRow) string {
	return diskkey.OwnEntries + object + indexapi.GrantEntry(r)
}

var errDamaged = errcode.Failed(&database.DamagedError{Err: storeapi.DamagedGrant}, errcode.Code(storeapi.DamagedGrant))

// unread returns the error for a failed read. Unless the entry is damaged, the caller tries again.
func unread(err error) error {
	if storage.IsDamaged(err) {
		return errDamaged
	}
	return exception.Unread("the grant", err)
}

// readObject returns the entry of an object, or nil if it has none of that kind. Read it before any row: a removal marks the
// object first, and deletes its rows later.
func (t *Table) readObject(ctx context.Context, kind, id string) (*storage.Object, error) {
	o, err := storage.GetObject(ctx, t.lease, id)
	if err != nil {
		return nil, unread(err)
	}
	if o == nil || o.Kind != kind {
		return nil, nil
	}
	return o, nil
}

// readRow returns a row, or nil.
func (t *Table) readRow(ctx context.Context, object string, id storeapi.GrantRow) (*row, error) {
	value, err := t.lease.Get(ctx, entryKey(object, id))
	switch {
	case err != nil && !storage.IsDamaged(err):
		return nil, unread(err)
	case err == nil && value == nil:
		return nil, nil
	}
	return decode(id, value, err), nil
}

// readChain returns the key of the access's object, and its token's row followed by its origins. If the token isn't valid, the error is
// link.ErrNone.
func (a *access) readChain(ctx context.Context) (key string, chain []*row, _ error) {
	t, token := a.table, a.token
	key, err := a.readKey(ctx)
	if err != nil {
		return "", nil, err
	}
	for id := token.Row; len(chain) <= maxChain; {
		r, err := t.readRow(ctx, token.ObjectID(), id)
		switch {
		case err != nil:
			return "", nil, err
		case r != nil && r.isDamaged:
			return "", nil, errDamaged
		case r == nil, chain == nil && !r.hasDigest(token.Digest[:]), chain != nil && r.isRoot() && !r.hasDigest(chain[0].Root):
			return "", nil, link.ErrNone
		}
		if chain = append(chain, r); r.isRoot() {
			return key, chain, nil
		}
		id = r.origin()
	}
	return "", nil, link.ErrNone
}

// families groups the entries of an object's grants by family, and marks the orphans. Any error is the last value.
func families(entries iter.Seq2[database.Entry, error]) iter.Seq2[[]*row, error] {
	return func(yield func([]*row, error) bool) {
		var rows []*row
		for e, err := range entries {
			if err != nil && !storage.IsDamaged(err) {
				yield(nil, err)
				return
			}
			id, isGrant := indexapi.ParseGrantEntry(e.Key)
			if !isGrant {
				continue
			}
			if len(rows) > 0 && rows[0].id.Root() != id.Root() {
				if !yield(markOrphans(rows), nil) {
					return
				}
				rows = nil
			}
			rows = append(rows, decode(id, e.Value, err))
		}
		if len(rows) > 0 {
			yield(markOrphans(rows), nil)
		}
	}
}

// markOrphans sets isOrphan in all rows of a family, and returns them. A damaged row may be restored, so it makes no orphans.
func markOrphans(rows []*row) []*row {
	byID := map[storeapi.GrantRow]*row{}
	for _, r := range rows {
		byID[r.id] = r
	}
	for _, r := range rows {
		last := r
		for depth := 0; last != nil && !last.isRoot() && !last.isDamaged && depth < maxChain; depth++ {
			last = byID[last.origin()]
		}
		root := byID[r.id.Root()]
		isReplaced := root != nil && r != root && !root.isDamaged && !r.isDamaged && !root.hasDigest(r.Root)
		r.isOrphan = root == nil || last == nil || isReplaced
	}
	return rows
}

// selectRows yields the entries of the object with an id, like keyed.Select.
func (t *Table) selectRows(ctx context.Context, object string, s storage.Selection) iter.Seq2[database.Entry, error] {
	return func(yield func(database.Entry, error) bool) {
		s, own := s, diskkey.OwnEntries+object
		s.Prefix, s.After = own+s.Prefix, own+s.After
		for e, err := range storage.Entries(ctx, t.lease, s) {
			e.Key = e.Key[min(len(own), len(e.Key)):]
			if !yield(e, err) {
				return
			}
		}
	}
}
