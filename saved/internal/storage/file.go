package storage

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"iter"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/osutil"
	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/base/osutil/strict"
	"github.com/vatwork/vatwork/saved/database"
)

// OpenFile opens a Database in a file, and makes the file if there is none. Errors say what to do.
func OpenFile(path string) (database.Database, error) {
	f, err := openBolt(path)
	switch {
	case err == nil:
		return f, nil
	case errors.Is(err, bolterrors.ErrTimeout):
		return nil, fmt.Errorf("saved: %s is in use: close the other store of this program, or stop the other program", path)
	case errors.Is(err, fs.ErrPermission), osutil.IsErrno(err, syscall.EROFS):
		return nil, fmt.Errorf("saved: let the user of this process write to the file and its directory: %w", err)
	case osutil.IsErrno(err, syscall.ENOSPC, syscall.EDQUOT):
		return nil, fmt.Errorf("saved: free some space on the disk: %w", err)
	case errors.Is(err, bolterrors.ErrVersionMismatch):
		return nil, fmt.Errorf("saved: %s was written by another version: use a newer program: %w", path, err)
	case errors.As(err, new(syscall.Errno)):
		return nil, fmt.Errorf("saved: open %s: %w", path, err)
	}
	return nil, fmt.Errorf("saved: %s cannot be read: put a copy in its place, or move it away to begin without saved references: %w", path, err)
}

// A boltFile is a Database in a file. Each value is behind a checksum, because bbolt has none for its pages.
type boltFile struct {
	path    string
	db      atomic.Pointer[bbolt.DB] // replaced by reopenLocked
	isStale atomic.Bool              // db must be reopened before it is used again

	isStamping atomic.Bool // see FileIndexes

	commit func(*bbolt.Tx) error // tests inject faults here
	sync   func(*os.File) error

	writing  sync.Mutex // held by Set and Close while they use db; guards the fields below
	file     *os.File   // the file of db
	broken   error      // after bbolt has panicked while it wrote
	owesList bool       // The last commit has left out the free list: see freelist.go.

	mu      sync.Mutex // guards waiting
	waiting []*change
}

// A change is a call of Set.
type change struct {
	entries []database.Entry
	err     error // guarded by writing
}

var (
	bucket     = []byte("saved")
	checksums  = crc32.MakeTable(crc32.Castagnoli)
	errDamaged = errors.New("the file is damaged")
)

func openBolt(path string) (*boltFile, error) {
	if err := createBlank(path); err != nil {
		return nil, err
	}
	wasEmpty := clearUnfinished(path, false)
	f := &boltFile{path: path, commit: (*bbolt.Tx).Commit, sync: (*os.File).Sync}
	err := f.open(os.O_CREATE)
	if err == nil {
		err = guard(f.check)
	}
	if err != nil && f.file != nil {
		_ = f.abandon()
		clearUnfinished(path, wasEmpty)
	}
	return f, err
}

// open sets db and file. create is os.O_CREATE or 0.
func (f *boltFile) open(create int) error {
	return guard(func() error {
		if err := restoreFreeList(f.path); err != nil {
			return err
		}
		db, err := bbolt.Open(f.path, 0o600, &bbolt.Options{
			Timeout: time.Second, FreelistType: bbolt.FreelistMapType, NoSync: machine.IsSimulated(),
			NoFreelistSync: true, // Each commit decides. Otherwise Open may commit, which FileIndexes would take for another program.
			OpenFile: func(name string, flag int, mode os.FileMode) (_ *os.File, err error) {
				if f.file, err = osutil.OpenRegular(name, flag&^os.O_CREATE|create, mode); err == nil {
					strict.Reclaim(f.file) // The file has the private key of the store.
				}
				return f.file, err
			},
		})
		if err == nil {
			f.db.Store(db)
		}
		return err
	})
}

// check finds a file that was cut off, and makes the bucket in a new one.
func (f *boltFile) check() error {
	info, err := f.file.Stat()
	if err != nil {
		return err
	}
	isNew := false
	err = f.db.Load().View(func(tx *bbolt.Tx) error {
		if info.Size() < tx.Size() {
			return fmt.Errorf("%w: it has %d bytes of %d", errDamaged, info.Size(), tx.Size())
		}
		isNew = tx.Bucket(bucket) == nil
		return nil
	})
	if err != nil || !isNew {
		return err
	}
	f.db.Load().NoFreelistSync = false
	err = f.db.Load().Update(func(tx *bbolt.Tx) error {
		_, err := tx.CreateBucket(bucket)
		return err
	})
	return errors.Join(err, osutil.SyncFolder(filepath.Dir(f.file.Name())))
}

// guard runs f. It returns an error if the file is damaged: then bbolt panics, or reads where the file has no data.
func guard(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if x := recover(); x != nil {
			err = fmt.Errorf("%w: %v", errDamaged, x)
		}
	}()
	return f()
}

// view calls read in a read transaction.
func (f *boltFile) view(read func(*bbolt.Tx) error) error {
	return guard(func() error {
		tx, err := f.beginRead()
		if err != nil {
			return err
		}
		defer tx.Rollback()
		return read(tx)
	})
}

func (f *boltFile) Get(_ context.Context, key string) (value []byte, err error) {
	err = f.view(func(tx *bbolt.Tx) (err error) {
		value, err = get(tx, key)
		return err
	})
	return value, err
}

func get(tx *bbolt.Tx, key string) ([]byte, error) {
	b := tx.Bucket(bucketOf(key))
	if b == nil && isIndexEntry(key) {
		return nil, nil
	}
	value, err := unseal([]byte(key), b.Get([]byte(key)))
	return bytes.Clone(value), err
}

// seal returns a value behind its checksum.
func seal(key string, value []byte) []byte {
	sum := crc32.Update(crc32.Checksum([]byte(key), checksums), checksums, value)
	return append(binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(value)), sum), value...)
}

// unseal returns the value from a result of seal, or nil for nil.
func unseal(key, sealed []byte) ([]byte, error) {
	if sealed == nil {
		return nil, nil
	}
	if len(sealed) >= 4 {
		value := sealed[4:]
		if binary.BigEndian.Uint32(sealed) == crc32.Update(crc32.Checksum(key, checksums), checksums, value) {
			return value, nil
		}
	}
	return nil, &database.DamagedError{Err: errors.New("it has another checksum")}
}

// Set implements Database. Each write to disk is slow. So a call that may write makes the changes of all calls that have waited for that, too.
func (f *boltFile) Set(_ context.Context, entries ...database.Entry) error {
	c := &change{entries: entries}
	f.mu.Lock()
	f.waiting = append(f.waiting, c)
	f.mu.Unlock()
	f.writing.Lock()
	defer f.writing.Unlock()
	f.mu.Lock()
	all := f.waiting // none if another call has made the change c
	f.waiting = nil
	f.mu.Unlock()
	err := f.writeLocked(all...)
	for _, c := range all {
		if c.err = err; err != nil && len(all) > 1 {
			c.err = f.writeLocked(c) // On a full disk, some of the changes may still fit.
		}
	}
	return errcode.Private(c.err) // It can have the path of the file.
}

// writeLocked makes all changes or none. The caller must hold writing.
func (f *boltFile) writeLocked(all ...*change) error {
	if f.broken != nil || len(all) == 0 {
		return f.broken
	}
	if err := f.reopenLocked(); err != nil {
		return err
	}
	return f.commitLocked(hasLongFreeList(f.db.Load()), all...)
}

// commitLocked is writeLocked for a usable file.
func (f *boltFile) commitLocked(omitsList bool, all ...*change) error {
	err := guard(func() error {
		f.db.Load().NoFreelistSync = omitsList
		tx, err := f.db.Load().Begin(true)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		for _, c := range all {
			if err := put(tx, c.entries); err != nil {
				return err
			}
		}
		id := tx.ID()
		if f.isStamping.Load() {
			if err := tx.Bucket(bucket).SetSequence(uint64(id)); err != nil {
				return err
			}
		}
		if err = f.commit(tx); err != nil {
			f.isStale.Store(!f.isBefore(id))
			return err
		}
		f.owesList = omitsList
		return nil
	})
	if errors.Is(err, errDamaged) {
		f.broken = err
	}
	return err
}

func put(tx *bbolt.Tx, entries []database.Entry) error {
	for _, e := range entries {
		b := tx.Bucket(bucketOf(e.Key))
		var err error
		if b == nil && isIndexEntry(e.Key) {
			if b, err = tx.CreateBucket(indexBucket); err != nil {
				return err
			}
		}
		if e.Value == nil {
			err = b.Delete([]byte(e.Key))
		} else {
			err = b.Put([]byte(e.Key), seal(e.Key, e.Value))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (f *boltFile) Range(_ context.Context, prefix, after string) iter.Seq2[database.Entry, error] {
	return func(yield func(database.Entry, error) bool) {
		tx, err := f.beginRead()
		if err != nil {
			yield(database.Entry{}, err)
			return
		}
		defer tx.Rollback()
		var c *bbolt.Cursor
		next := func() (k, v []byte) {
			if c != nil {
				return c.Next()
			}
			b := tx.Bucket(bucketOf(prefix))
			if b == nil && isIndexEntry(prefix) {
				return nil, nil
			}
			c = b.Cursor()
			return c.Seek([]byte(max(prefix, after)))
		}
		for {
			var e database.Entry
			isOver := false
			err := guard(func() (err error) {
				k, v := next()
				e.Key, isOver = string(k), k == nil || !bytes.HasPrefix(k, []byte(prefix))
				if !isOver {
					e.Value, err = unseal(k, v)
				}
				return err
			})
			if err != nil && !IsDamaged(err) {
				yield(e, err)
				return
			}
			if isOver || e.Key > after && !yield(e, err) {
				return
			}
		}
	}
}

// Close implements Database.
func (f *boltFile) Close() error {
	f.writing.Lock()
	defer f.writing.Unlock()
	if f.owesList && f.broken == nil && !f.isStale.Load() {
		_ = f.commitLocked(false) // It only makes the next start faster.
	}
	if f.broken != nil {
		return f.abandon()
	}
	f.isStale.Store(false)
	return f.db.Load().Close()
}

// abandon closes the file without bbolt, whose Close may need a mutex that a panic has left locked. The memory map stays. It would keep the file
// locked, so abandon unlocks it.
func (f *boltFile) abandon() error {
	osutil.Unlock(f.file)
	return f.file.Close()
}

// IsDamaged reports whether err has a *DamagedError.
func IsDamaged(err error) bool {
	_, is := errors.AsType[*database.DamagedError](err)
	return is
}

// LogTo makes a database log like the node, unless it has a logger of its own.
func LogTo(log *slog.Logger, database any) {
	if db, is := database.(interface{ LogTo(*slog.Logger) }); is {
		db.LogTo(log)
	}
}

// RefuseIfUsed returns an error if the file at path holds data that a node would silently stop serving, because option
// gives it a shared database. describe names that data, or returns "" if there is none.
func RefuseIfUsed(path, option string, describe func(database.Database) (string, error)) error {
	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	db, err := OpenFile(path)
	if err != nil {
		return err
	}
	defer db.Close()
	found, err := describe(db)
	if err != nil {
		return fmt.Errorf("saved: %s is set, and %s cannot be read: move the file away to continue without it: %w", option, path, err)
	}
	if found == "" {
		return nil
	}
	return fmt.Errorf("saved: %s has %s, which this node would no longer serve because %s is set. To keep using the file, unset that option. "+
		`To migrate, run "vatnode saved export FILE --data %s" and "vatnode saved import FILE --postgres ADDRESS --store NAME". `+
		"After that, or if you don't need the data, move the file out of the data directory", path, found, option, filepath.Dir(path))
}
