package archive

import (
	"context"
	"errors"
	"io/fs"
	"iter"
	"os"
	"path/filepath"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// Files is a store made of one node's databases, at most two.
type Files struct {
	Objects    database.Database // the first byte of each key is the shard; may be nil
	References database.Database // may be nil
}

// Snapshot implements database.Archive. With files, it delays writes that make a file grow.
func (f Files) Snapshot(ctx context.Context, first, last int) iter.Seq2[database.Row, error] {
	return func(yield func(database.Row, error) bool) {
		if f.Objects != nil && first < database.Slots {
			for e, err := range f.Objects.Range(ctx, "", string([]byte{byte(first)})) {
				if err != nil && !storage.IsDamaged(err) {
					yield(database.Row{}, err)
					return
				}
				if len(e.Key) < 2 || e.Key[:2] == "\x00"+diskkey.Homes {
					continue
				}
				r := database.Row{Part: int(e.Key[0]), Entry: database.Entry{Key: e.Key[1:], Value: e.Value}}
				if r.Part > last || !yield(r, err) {
					return
				}
			}
		}
		if f.References != nil && last == database.References {
			for e, err := range f.References.Range(ctx, "", "") {
				if !yield(database.Row{Part: database.References, Entry: e}, err) {
					return
				}
			}
		}
	}
}

// Put implements database.Archive.
func (f Files) Put(ctx context.Context, rows []database.Row) error {
	db, entries := f.Objects, make([]database.Entry, len(rows))
	for i, r := range rows {
		if entries[i] = r.Entry; r.Part == database.References {
			db = f.References
		} else {
			entries[i].Key = string([]byte{byte(r.Part)}) + r.Key
		}
	}
	if db == nil {
		return errors.New("the store has no database for these entries")
	}
	if err := db.Set(ctx, entries...); err != nil {
		return err
	}
	for _, kind := range storage.ReplacedKinds(rows) {
		if err := storage.DeleteIndexes(ctx, db, kind); err != nil {
			return err
		}
	}
	return nil
}

// A Folder is the store in a stopped node's data directory.
type Folder struct {
	Files
	path string
}

// OpenFolder opens objects.db and saved.db, if they exist. Put creates them. The caller must close the Folder.
func OpenFolder(path string) (*Folder, error) {
	f := &Folder{path: path}
	for _, part := range []int{0, database.References} {
		if err := f.open(part, false); err != nil {
			return nil, errors.Join(err, f.Close())
		}
	}
	return f, nil
}

func (f *Folder) open(part int, mayCreate bool) (err error) {
	db, path := &f.Objects, filepath.Join(f.path, "objects.db")
	if part == database.References {
		db, path = &f.References, filepath.Join(f.path, "saved.db")
	}
	if *db != nil {
		return nil
	}
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		if !mayCreate {
			return nil
		}
		if err := osutil.MkdirPrivate(f.path); err != nil {
			return err
		}
	}
	*db, err = storage.OpenFile(path)
	return err
}

// Put implements database.Archive.
func (f *Folder) Put(ctx context.Context, rows []database.Row) error {
	if len(rows) == 0 {
		return nil
	}
	if err := f.open(rows[0].Part, true); err != nil {
		return err
	}
	return f.Files.Put(ctx, rows)
}

// Close closes the files.
func (f *Folder) Close() (err error) {
	for _, db := range []database.Database{f.Objects, f.References} {
		if db != nil {
			err = errors.Join(err, db.Close())
		}
	}
	return err
}
