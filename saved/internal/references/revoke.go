package references

import (
	"context"
	"errors"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/base/syncutil"
	"github.com/vatwork/vatwork/internal/base/syncutil/lock"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/link"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat/ref"
)

// A removal is what revoke removes from the database.
type removal struct {
	entries    []database.Entry
	references map[link.Digest]*reference
	objects    []string // that have no other references
}

// revokeAndWait revokes a reference and those derived from it, and waits until none of their calls can begin at any node.
func (s *Store) revokeAndWait(ctx context.Context, d link.Digest) error {
	earlier := func() []link.Digest { return s.inUse.endedWhere(revokedWith(d)) }
	if r, err := s.read(ctx, d); err == nil { // Damaged references can be revoked, too.
		earlier = func() []link.Digest { return append(s.inUse.endedUnder(r.root(), revokedWith(d)), d) }
	}
	digests := []link.Digest{d}
	return s.revokeAndWaitAt(ctx, digests, earlier)
}

// awaitRevoked is like revokeAndWait, for a reference that is already gone: the caller may be repeating a revocation.
func (s *Store) awaitRevoked(ctx context.Context, prefix link.Digest) error {
	return s.revokeAndWaitAt(ctx, nil, func() []link.Digest { return s.inUse.endedWhere(revokedWith(prefix)) })
}

// revokedWith matches the reference whose digest has a prefix, and those derived from it. It also matches all references that were
// derived in several steps, because the entries that recorded those steps may be deleted.
func revokedWith(prefix link.Digest) endedFilter {
	return func(d link.Digest, l lineage) bool {
		return strings.HasPrefix(string(d), string(prefix)) || strings.HasPrefix(l.root, string(prefix)) || l.origin != l.root
	}
}

// revokeAndWaitAt is like revokeAndWait. It also waits for the already ended references that earlier returns. Waiting for all
// would let one lost call delay unrelated callers.
func (s *Store) revokeAndWaitAt(ctx context.Context, digests []link.Digest, earlier func() []link.Digest) error {
	ended, err := s.revoke(ctx, link.ErrRevoked, digests...)
	if err != nil {
		return err
	}
	ended = append(ended, earlier()...)
	if err := awaitCanceled(ctx, s.inUse.endedRelays(ended)); err != nil {
		return errcode.Annotate("saved: Revoke", err)
	}
	l := s.database()
	if s.Shared != nil && l.MayFollowCrash(s.Node.Member()) {
		l.PresumeInherited()
	}
	if err := l.AwaitInherited(ctx); err != nil {
		return errcode.Annotate("saved: Revoke", err)
	}
	return nil
}

// revoke ends references, and all references that their holders have saved, and returns their digests. An object is
// removed with its last reference.
func (s *Store) revoke(ctx context.Context, why error, digests ...link.Digest) (ended []link.Digest, err error) {
	s.revoking.Lock()
	defer s.revoking.Unlock()
	r := &removal{references: map[link.Digest]*reference{}}
	if err := s.addReferences(ctx, r, digests); err != nil {
		return nil, err
	}
	if err := s.addObjects(ctx, r); err != nil || len(r.entries) == 0 {
		return nil, err
	}
	err = s.database().Set(ctx, r.entries...)
	if err != nil {
		// A remote database may have done it anyway, so users of the references must restore them again.
		why = exception.Disconnected("the saved reference may have been revoked")
		err = exception.Disconnected("saved: not revoked: %w", err)
	}
	for d := range r.references {
		s.inUse.end(d, why)
		ended = append(ended, d)
	}
	for _, object := range r.objects {
		s.inUse.end(ownDigest(object), why)
	}
	if len(r.objects) > 0 {
		lock.Signal(s.removed)
	}
	return ended, err
}

// addReferences adds references to r, and all references that their holders have saved.
func (s *Store) addReferences(ctx context.Context, r *removal, digests []link.Digest) error {
	for i := 0; i < len(digests); i++ {
		if r.references[digests[i]] != nil {
			continue // It has expired together with its origin.
		}
		x, keys, err := s.readAll(ctx, digests[i])
		if errors.Is(err, link.ErrNone) {
			continue
		}
		if err != nil {
			return err
		}
		r.references[x.digest] = x
		for _, key := range keys {
			r.entries = append(r.entries, database.Entry{Key: key})
		}
		saved, err := s.digestsAt(ctx, diskkey.ReferencesByOrigin+string(x.digest))
		if err != nil {
			return err
		}
		digests = append(digests, saved...)
	}
	return nil
}

// addObjects adds the objects that lose their last reference.
func (s *Store) addObjects(ctx context.Context, r *removal) error {
	isSeen := map[string]bool{}
	for _, x := range r.references {
		object := string(x.Object)
		if isSeen[object] || object == "" {
			continue
		}
		isSeen[object] = true
		others, err := s.digestsAt(ctx, diskkey.ReferencesByObject+object)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(others, func(d link.Digest) bool { return r.references[d] == nil }) {
			continue
		}
		if err := s.keepForOnRemove(ctx, r, object); err != nil {
			return err
		}
		r.entries = append(r.entries, database.Entry{Key: diskkey.Objects + object})
		r.objects = append(r.objects, object)
	}
	return nil
}

// keepForOnRemove adds a copy of an object's entry to r, if its kind has an OnRemove function.
func (s *Store) keepForOnRemove(ctx context.Context, r *removal, object string) error {
	if !s.hasRemove {
		return nil
	}
	o, err := storage.GetObject(ctx, s.database(), object)
	if storage.IsDamaged(err) {
		storage.LogDamaged(s.Logger, object, err)
		return nil
	}
	if err != nil || o == nil || !s.kinds[o.Kind].cleansUp() {
		return err
	}
	value, err := ref.Marshal(&o.Object)
	r.entries = append(r.entries, database.Entry{Key: diskkey.RemovedObjects + object, Value: value})
	return err
}

// cleansUp reports whether k, which may be nil, has an OnRemove function.
func (k *Kind) cleansUp() bool { return k != nil && k.Remove != nil }

// busyPause is the first pause before another look at removed objects whose methods still run. It doubles.
const busyPause = 10 * time.Millisecond

// keepCleaningUp calls the functions of OnRemove, until ctx ends.
func (s *Store) keepCleaningUp(ctx context.Context) {
	pauses := clock.Backoff{First: busyPause, Max: s.Idle}
	for pauses.Idle(); ; {
		if l := s.database(); l.Check() == nil {
			areBusy, err := s.cleanUp(ctx, l)
			if err != nil && ctx.Err() == nil && l.Check() == nil {
				s.Logger.Error("cannot read which saved objects were removed", "err", err)
			}
			if !areBusy {
				pauses.Idle()
			}
		}
		select {
		case <-s.removed:
			pauses.Reset()
		case <-time.After(pauses.Next()):
		case <-ctx.Done():
			return
		}
	}
}

// cleanUp calls the functions of OnRemove for the objects that wait for it. areBusy is true if methods of some objects still run.
func (s *Store) cleanUp(ctx context.Context, l *lease.Lease) (areBusy bool, err error) {
	ctx, end := lease.Bind(ctx, l.Lost)
	defer end(nil)
	for o, err := range storage.ReadObjects(ctx, l, &storage.Damage{Log: s.Logger}, diskkey.RemovedObjects, "", "") {
		if err != nil {
			return areBusy, err
		}
		k := s.kinds[o.Kind]
		if ctx.Err() != nil || !k.cleansUp() {
			continue
		}
		if !s.inUse.retire(o.ID) {
			areBusy = true
			continue
		}
		if err := k.callRemove(ctx, o); err != nil {
			syncutil.CutLong(s.Logger).Error("cleaning up after a saved object failed, and is tried again", "kind", k.Name, "object", storeapi.ObjectName(o.ID), "err", err)
			continue
		}
		if err := l.Set(context.WithoutCancel(ctx), database.Entry{Key: diskkey.RemovedObjects + o.ID}); err != nil {
			return areBusy, err
		}
	}
	return areBusy, nil
}

// callRemove calls k.Remove, and returns a panic as an error.
func (k *Kind) callRemove(ctx context.Context, o *storage.Object) (err error) {
	defer func() {
		if x := recover(); x != nil {
			err = errcode.Errorf("panic: %v, at %s\n%s", errcode.PanicValue(x), syncutil.PanicSite(), debug.Stack())
		}
	}()
	return k.Remove(ctx, o)
}
