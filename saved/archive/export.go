package archive

import (
	"context"
	"errors"
	"io"
	"math"
	"os"

	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// A Summary counts what was exported, imported or removed.
type Summary struct {
	Objects    map[string]int64 // durable objects per kind
	References int64
	Entries    int64 // of all types
	Damaged    int64 // entries that could not be read
}

// Progress is called after each entry with the number of entries so far. It may be nil.
type Progress func(entries int64)

func (s *Summary) count(r database.Row, isDamaged bool, progress Progress) {
	if s.Entries++; progress != nil {
		progress(s.Entries)
	}
	switch {
	case isDamaged:
		s.Damaged++
	case r.Part == database.References && isReference(r.Key):
		s.References++
	case r.Part < database.References:
		if o := objectIn(r); o != nil && o.Kind != "" {
			if s.Objects == nil {
				s.Objects = map[string]int64{}
			}
			s.Objects[o.Kind]++
		}
	}
}

// Export writes a snapshot of a store, which may be in use. It marks damaged entries and continues.
func Export(ctx context.Context, from database.Archive, to io.Writer, progress Progress) (s Summary, err error) {
	err = encode(to, func(yield func(database.Row, error) bool) {
		for r, err := range from.Snapshot(ctx, 0, database.References) {
			if ctx.Err() != nil {
				err = context.Cause(ctx)
			}
			if err == nil || storage.IsDamaged(err) {
				s.count(r, err != nil, progress)
			}
			if !yield(r, err) {
				return
			}
		}
	})
	return s, err
}

// A spool is a temporary file with an export.
type spool struct{ *os.File }

// newSpool exports some parts of a store to a file in the given folder, or in that for temporary files. The caller must
// close it.
func newSpool(ctx context.Context, folder string, from database.Archive, first, last int) (spool, error) {
	f, err := os.CreateTemp(folder, "export-*.tmp")
	if err != nil {
		return spool{}, err
	}
	_ = os.Remove(f.Name()) // so that a crash leaves nothing behind, except on Windows
	if err := encode(f, from.Snapshot(ctx, first, last)); err != nil {
		return spool{}, errors.Join(err, spool{f}.Close())
	}
	return spool{f}, nil
}

func (s spool) Close() error {
	defer os.Remove(s.Name())
	return s.File.Close()
}

// each calls f for the rows of an export. Its error is nil or says that the row is damaged.
func each(all rows, f func(r database.Row, damage error) error) error {
	for r, err := range all {
		if err != nil && !storage.IsDamaged(err) {
			return err
		}
		if err := f(r, err); err != nil {
			return err
		}
	}
	return nil
}

// fromStart returns a reader for all of a file. Several can be used at once.
func fromStart(file io.ReaderAt) io.Reader { return io.NewSectionReader(file, 0, math.MaxInt64) }
