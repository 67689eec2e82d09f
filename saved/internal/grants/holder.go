package grants

import (
	"context"
	"errors"
	"slices"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/saved/internal/commit"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/link"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// These writes go straight to the slot's queue. They take no lock of the object, and their failures don't deactivate it.

// write makes edits of the object with an id, and waits for the disk.
func (t *Table) write(object string, edits ...Edit) error {
	t.mu.Lock()
	w := t.queueLocked(object, edits)
	t.mu.Unlock()
	return await(w)
}

// queueLocked starts such a write.
func (t *Table) queueLocked(object string, edits []Edit) *commit.Write {
	w := new(commit.Write)
	for _, e := range edits {
		w.Entries = append(w.Entries, e.Entry)
	}
	if edits[0].Entry.Value == nil { // Otherwise it is a new row, whose link nobody has yet.
		w.Ended = append(w.Ended, t.beginLocked(object, edits).End)
	}
	t.writes.Add(w)
	return w
}

func await(w *commit.Write) error {
	if err := w.Wait(); err != nil {
		return exception.Disconnected("saved: a write of grants has failed, and may still be on disk: %w", errcode.Private(err))
	}
	return nil
}

// write is like Table.write, for an edit that depends on the access's link. It is queued before any change of that link, or not at
// all. So it can't delete a later grant with the same name, nor add a row to an object that was removed.
func (a *access) write(ctx context.Context, e Edit) error {
	for t := a.table; ; {
		var w *commit.Write
		t.mu.Lock()
		pending, ended := a.pendingLocked(), context.Cause(a)
		if pending == nil && ended == nil {
			w = t.queueLocked(a.token.ObjectID(), []Edit{e})
		}
		t.mu.Unlock()
		switch {
		case w != nil:
			return await(w)
		case ended != nil:
			return ended
		}
		if err := pending.wait(ctx); err != nil {
			return err
		}
	}
}

var errLongChain = storeapi.Refuse(storeapi.LimitExceeded, "saved: at most %d links can be derived one from the other: save an earlier one", maxChain)

// derive answers saved.Save for the holder of a link.
func (t *Table) derive(ctx context.Context, held storeapi.GrantToken, holder transport.VatID, terms storeapi.Terms) (uri string, err error) {
	a, err := t.admit(ctx, held, holder)
	if err != nil {
		return "", err
	}
	defer a.release()
	if terms, err = link.DeriveTerms(a.terms(), terms); err != nil {
		return "", err
	}
	if len(a.chain) > maxChain {
		return "", errLongChain
	}
	select {
	case a.family.deriving <- struct{}{}:
		defer a.family.deriving.Unlock()
	case <-ctx.Done():
		return "", context.Cause(ctx)
	}
	if err := t.makeRoom(ctx, held.GrantTarget); err != nil {
		return "", err
	}
	at := held.GrantTarget
	at.Row = held.Row.NewMember()
	uri, e, err := t.newLink(at, storeapi.Grant{Terms: terms, Origin: held.Row[:], Root: a.chain[len(a.chain)-1].Digest})
	if err == nil {
		err = a.write(ctx, e)
	}
	if err != nil {
		return "", err
	}
	return uri, nil
}

// makeRoom returns an error unless a family can have another row. The caller holds its lock for deriving.
func (t *Table) makeRoom(ctx context.Context, family storeapi.GrantTarget) error {
	rows := storage.Selection{Prefix: diskkey.OwnEntries + family.ObjectID() + indexapi.GrantFamily(family.Row)}
	count, err := storage.CountEntries(ctx, t.lease, rows)
	if err != nil {
		return unread(err)
	}
	if count <= link.MaxSaved { // One of them is the root.
		return nil
	}
	deleted, err := t.deleteEnded(ctx, family)
	if err == nil && deleted == 0 {
		return link.ErrTooManySaved
	}
	return err
}

// revokeDerived answers saved.Revoke for the holder of a link.
func (t *Table) revokeDerived(ctx context.Context, held storeapi.GrantToken, holder transport.VatID, encoded []byte) error {
	token, err := storeapi.ParseGrantToken(encoded)
	if err != nil {
		return err
	}
	vat.Go(ctx)
	if token.Kind != held.Kind || token.Object != held.Object || token.Row.Root() != held.Row.Root() {
		return link.ErrNotDerived
	}
	if err := t.Check(ctx, held, holder); err != nil {
		return err
	}
	_, err = t.revokeIf(ctx, token, func(chain []*row) error {
		if !slices.ContainsFunc(chain[1:], func(r *row) bool { return r.id == held.Row && r.hasDigest(held.Digest[:]) }) {
			return link.ErrNotDerived
		}
		return nil
	})
	return err
}

// RevokeLink revokes a link, and waits as Confirm does.
func (t *Table) RevokeLink(ctx context.Context, token storeapi.GrantToken) (found bool, _ error) {
	return t.revokeIf(ctx, token, func([]*row) error { return nil })
}

// revokeIf is like RevokeLink, unless check refuses the link's chain.
func (t *Table) revokeIf(ctx context.Context, token storeapi.GrantToken, check func(chain []*row) error) (found bool, err error) {
	a, err := t.read(ctx, token)
	if err == nil {
		defer a.release()
		if err = check(a.chain); err == nil {
			err = a.write(ctx, t.deletion(token.GrantTarget))
		}
	}
	if err != nil && !errors.Is(err, link.Gone) {
		return false, err
	}
	return err == nil, t.Confirm(ctx, token.ObjectID(), token.Row) // The caller may be repeating a revocation.
}
