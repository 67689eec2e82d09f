package archive

import (
	"bytes"
	"context"
	"errors"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/vat/ref"
)

// checkReferences decides whether to copy the export's saved references, and whether the store's own need renaming.
func (x *importer) checkReferences(ctx context.Context) error {
	if len(x.Rename) == 0 && (x.Only != nil || x.version == nil) {
		return nil
	}
	var key, version []byte
	isUsed := false
	err := each(x.to.Snapshot(ctx, database.References, database.References), func(r database.Row, _ error) error {
		switch r.Key {
		case diskkey.StoreKey:
			key = bytes.Clone(r.Value)
		case diskkey.StoreVersion:
			version = bytes.Clone(r.Value)
		default:
			isUsed = true
		}
		_, isRenamed, err := x.renamer.renameStored(r)
		x.relinks = x.relinks || isRenamed
		return err
	})
	isMarked := func(version []byte) bool { return bytes.HasPrefix(version, []byte(importing)) }
	switch {
	case err != nil:
		return err
	case x.Only != nil || x.version == nil:
	case isMarked(x.version):
		return errors.New("the export was made while its saved references were being imported: use --only for its kinds")
	case isMarked(version) && !bytes.Equal(version, x.mark):
		return errors.New("another import of saved references has not finished: run that one again, or import into an empty store")
	case isMarked(version), !isUsed && !bytes.Equal(key, x.key):
		x.copiesReferences, x.relinks = true, len(x.Rename) > 0
	case !bytes.Equal(key, x.key):
		return errors.New("the store has other saved references: import into an empty store, or leave the export's out with --only")
	}
	if x.IsServed != nil && (x.copiesReferences || x.relinks) {
		return errors.New("the import changes saved references, which a running node would not notice: stop the nodes first")
	}
	return nil
}

// copyReferences copies the saved references. Until it is done, their version is the mark, which all nodes refuse.
func (x *importer) copyReferences(ctx context.Context) error {
	if !x.copiesReferences {
		return nil
	}
	setVersion := func(value []byte) func() error {
		return func() error {
			return x.add(ctx, database.Row{Part: database.References, Entry: database.Entry{Key: diskkey.StoreVersion, Value: value}})
		}
	}
	return x.inOrder(ctx, setVersion(x.mark), func() error {
		return each(decode(fromStart(x.file)), func(r database.Row, damage error) error {
			if r.Part != database.References {
				return nil
			}
			if x.summary.count(r, damage != nil, x.Progress); damage != nil || r.Key == diskkey.StoreVersion {
				return nil
			}
			return x.add(ctx, r)
		})
	}, setVersion(x.version))
}

// relink makes the store's saved references follow the renamed kinds. It keeps the ids of the linked objects in memory.
func (x *importer) relink(ctx context.Context) error {
	if !x.relinks {
		return nil
	}
	file, err := newSpool(ctx, "", x.to, database.References, database.References)
	if err != nil {
		return err
	}
	defer file.Close()
	pass := func(f func(database.Row) error) func() error {
		return func() error {
			return each(decode(fromStart(file)), func(r database.Row, damage error) error {
				if damage != nil {
					return nil
				}
				return f(r)
			})
		}
	}
	ids := map[string]string{} // new ones, by the old ones
	return x.inOrder(ctx, pass(func(old database.Row) error {
		r, isRenamed, err := x.renamer.renameStored(old)
		if !isRenamed || err != nil {
			return err
		}
		if r.Key != old.Key {
			ids[old.Key[1:]] = r.Key[1:]
		}
		return x.add(ctx, r)
	}), pass(func(r database.Row) error {
		var reference storeapi.Reference
		if id := ids[idAt(r.Key, idDirect)]; id != "" && len(r.Key) > 1+idBytes { // an index
			r.Key = r.Key[:1] + id + r.Key[1+idBytes:]
		} else if isReference(r.Key) && ref.Unmarshal(r.Value, &reference) == nil && ids[string(reference.Object)] != "" {
			r.Value = replaceID(r.Value, string(reference.Object), ids[string(reference.Object)])
		} else {
			return nil
		}
		return x.add(ctx, r)
	}), pass(func(r database.Row) error { // Indexes sort before objects, so a second run finds what is left.
		if ids[idAt(r.Key, idDirect)] == "" {
			return nil
		}
		return x.remove(ctx, r)
	}))
}
