package archive

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/activation"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// Options configures [Import]. [RemoveKind] uses IsServed and Progress.
type Options struct {
	// Only lists the kinds to import, by their names in the export. If it is set, saved references are skipped. nil
	// means everything.
	Only []string

	// Rename maps kinds in the export to new names, in saved references too. The objects move to other shards, so their
	// events are renumbered, and consumers must restart without a cursor. The export must have no undelivered messages
	// from or to them.
	Rename map[string]string

	// SkipDamaged accepts an export with damaged entries, and skips them.
	SkipDamaged bool

	// IsServed reports whether a node serves a kind. Set it if the store is in use: then only unserved kinds can
	// change, and saved references can't. nil means that no node is running.
	IsServed func(kind string) bool

	Progress Progress
}

func (o *Options) checkUnserved(kind string) error {
	if o.IsServed != nil && o.IsServed(kind) {
		return fmt.Errorf("a node serves the kind %q: stop the nodes that do, or start them without it", kind)
	}
	return nil
}

// An importer runs one import.
type importer struct {
	Options
	batch
	file    io.ReaderAt
	mark    []byte          // identifies the file and the options
	kinds   map[string]bool // to import, by their new names
	renamer renamer
	summary Summary

	key, version     []byte // of the export's saved references; nil without any
	copiesReferences bool
	relinks          bool
}

// Import adds an export to a store that has no objects of its kinds. It checks the whole file before it writes. If it
// is interrupted, saved.Serve and saved.Open refuse the incomplete data until the same import has run again.
//
// Saved references that the store already has are left unchanged, so that no revocation is undone.
func Import(ctx context.Context, to database.Archive, file io.ReaderAt, o Options) (Summary, error) {
	x := &importer{Options: o, batch: batch{to: to}, file: file, kinds: map[string]bool{}, renamer: renamer{names: o.Rename}}
	setMarks := func(value func() []byte) func() error {
		return func() error {
			for kind := range x.kinds {
				x.rows = append(x.rows, markOf(kind, value())) // in one write
			}
			return nil
		}
	}
	err := x.inOrder(ctx,
		func() error { return x.scan(ctx) },
		func() error { return x.renamer.checkGrants(ctx, x.file) },
		func() error { return x.checkSlots(ctx) },
		func() error { return x.checkReferences(ctx) },
		setMarks(func() []byte { return x.mark }),
		func() error { return x.copyReferences(ctx) },
		func() error { return x.copySlots(ctx, ownerRows) },
		func() error { return x.copySlots(ctx, otherRows) },
		func() error { return x.copySlots(ctx, queueRows) },
		func() error { return x.renamer.endFeeds(ctx, &x.batch) },
		func() error { return x.relink(ctx) },
		setMarks(func() []byte { return nil }))
	return x.summary, err
}

func (x *importer) isWanted(kind string) bool { return x.Only == nil || slices.Contains(x.Only, kind) }

// scan checks the export and the options, and finds the kinds.
func (x *importer) scan(ctx context.Context) error {
	if x.Only != nil && len(x.Only) == 0 {
		return errors.New("the list of kinds to import is empty")
	}
	digest, found, stored := sha256.New(), map[string]bool{}, map[string]bool{}
	var refusal error // Damage to the file explains more, so this waits for its end.
	err := each(decode(io.TeeReader(fromStart(x.file), digest)), func(r database.Row, damage error) error {
		switch o := objectIn(r); {
		case damage != nil && !x.SkipDamaged:
			refusal = errors.New("some entries were damaged when the export was made: --skip-damaged imports the others")
		case r.Part == database.References && r.Key == diskkey.StoreKey:
			x.key = r.Value
		case r.Part == database.References && r.Key == diskkey.StoreVersion:
			x.version = r.Value
		case isMark(r) && x.isWanted(r.Key[1:]):
			refusal = fmt.Errorf("the export was made while the kind %q was being imported or removed: use --only for the other kinds", r.Key[1:])
		case r.Part == database.References && o != nil:
			stored[o.Kind] = true
		case r.Part < database.References:
			found[cmp.Or(ownerIn(r).kind, feedOf(r))] = true
			refusal = cmp.Or(refusal, x.renamer.checkMessage(r))
		}
		return context.Cause(ctx)
	})
	if err := cmp.Or(err, refusal); err != nil {
		return err
	}
	fmt.Fprint(digest, slices.Sorted(slices.Values(x.Only)), x.Rename)
	x.mark = fmt.Appendf(nil, "%s%x", importing, digest.Sum(nil))
	delete(found, "")
	delete(stored, linkKind)
	return x.chooseKinds(found, stored)
}

// chooseKinds applies the options to the export's kinds: those of objects by key, and those of saved.Open.
func (x *importer) chooseKinds(byKey, stored map[string]bool) error {
	for _, kind := range x.Only {
		if !byKey[kind] {
			return fmt.Errorf("the export has no durable objects of the kind %q: it has %q", kind, slices.Sorted(maps.Keys(byKey)))
		}
	}
	for from, to := range x.Rename {
		if !byKey[from] && !stored[from] || !x.isWanted(from) {
			return fmt.Errorf("the kind %q to rename is not imported: the export has %q", from, slices.Sorted(maps.Keys(byKey)))
		}
		// A link that is already renamed must not be renamed again when the import is repeated.
		if _, isRenamed := x.Rename[to]; isRenamed {
			return fmt.Errorf("%q is both an old and a new name: rename in two steps", to)
		}
		if err := activation.AddKind(map[string]bool{}, to, true); err != nil {
			return err
		}
	}
	for kind := range byKey {
		if name := cmp.Or(x.Rename[kind], kind); x.isWanted(kind) && x.kinds[name] {
			return fmt.Errorf("two kinds would have the name %q", name)
		} else if x.isWanted(kind) {
			x.kinds[name] = true
		}
	}
	return nil
}

// checkSlots returns an error unless the kinds are new to the store, or were left by the same import.
func (x *importer) checkSlots(ctx context.Context) error {
	for kind := range x.kinds {
		if err := x.checkUnserved(kind); err != nil {
			return err
		}
	}
	if len(x.kinds) == 0 {
		return nil
	}
	ctx = storage.WithKinds(ctx, slices.Collect(maps.Keys(x.kinds)))
	resumed := map[string]bool{}
	return each(x.to.Snapshot(ctx, 0, database.Slots-1), func(r database.Row, _ error) error {
		switch kind := cmp.Or(ownerIn(r).kind, feedOf(r)); {
		case isMark(r) && x.kinds[r.Key[1:]] && string(r.Value) != string(x.mark):
			return errIncomplete(r)
		case isMark(r):
			resumed[r.Key[1:]] = true
		case x.kinds[kind] && !resumed[kind]:
			return fmt.Errorf(`the store already has objects or events of the kind %q: import into an empty store, `+
				`choose kinds with --only or --rename, or first run "vatnode saved remove-kind %s"`, kind, kind)
		}
		return nil
	})
}

// A phase is one of the steps in which an import copies the slots.
type phase int

const (
	ownerRows phase = iota // see item.namesOwner
	otherRows
	queueRows // Running nodes drop these if the object's other rows are missing.
)

// lastPhase returns the phase that copies an item. The expiry of an idempotency key is also copied with the ownerRows,
// but a running node may remove it before the key has arrived.
func (it item) lastPhase() phase {
	switch {
	case it.idOffset == idInQueue:
		return queueRows
	case it.namesOwner():
		return ownerRows
	}
	return otherRows
}

func (x *importer) copySlots(ctx context.Context, p phase) error {
	return walk(ctx, x.file, func(it item) error {
		isLast := it.lastPhase() == p
		if !isLast && (p != ownerRows || !it.namesOwner()) || !x.isWanted(it.kind) || isMark(it.Row) {
			return nil
		}
		r, isKept := it.Row, it.damage == nil
		if _, isRenamed := x.Rename[it.kind]; isRenamed && isKept {
			var err error
			if r, isKept, err = x.renamer.rename(it); err != nil {
				return err
			}
		}
		if isLast {
			x.summary.count(r, it.damage != nil, x.Progress)
		}
		if !isKept {
			return nil
		}
		return x.add(ctx, r)
	})
}

// RemoveKind deletes all durable objects of a kind, with their entries, reminders, events, idempotency keys and the
// undelivered messages that they have sent, or the remains of an unfinished import. If it is interrupted, run it again.
// It needs a temporary file as large as an export of the kind, or with files, of the store.
func RemoveKind(ctx context.Context, store database.Archive, kind string, o Options) (s Summary, err error) {
	if err := cmp.Or(activation.AddKind(map[string]bool{}, kind, true), o.checkUnserved(kind)); err != nil {
		return s, err
	}
	b := &batch{to: store}
	var file spool
	// An orphan may be of this kind. If nodes run, they delete it, and may be creating another object with its key.
	isTarget := func(it item) bool { return it.kind == kind || it.isOrphan() && o.IsServed == nil }
	remove := func(owners bool) func() error {
		return func() error {
			return walk(ctx, file, func(it item) error {
				if !isTarget(it) || it.namesOwner() != owners {
					return nil
				}
				s.count(it.Row, false, o.Progress)
				return b.remove(ctx, it.Row)
			})
		}
	}
	if file, err = newSpool(storage.WithKinds(ctx, []string{kind}), "", store, 0, database.Slots-1); err != nil {
		return s, err
	}
	defer file.Close()
	isFound := false
	err = walk(ctx, file, func(it item) error {
		isFound = isFound || isTarget(it) || isMark(it.Row) && it.Key[1:] == kind
		return nil
	})
	if err != nil || !isFound {
		return s, cmp.Or(err, fmt.Errorf("the store has no objects or events of the kind %q", kind))
	}
	err = b.inOrder(ctx,
		func() error { return b.add(ctx, markOf(kind, []byte(removing))) },
		remove(false),
		remove(true), // last, because a second run finds the other entries through them
		func() error { return b.add(ctx, markOf(kind, nil)) })
	return s, err
}
