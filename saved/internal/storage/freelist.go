package storage

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"math"
	"os"
	"time"

	"go.etcd.io/bbolt"

	"github.com/vatwork/vatwork/internal/base/osutil"
)

// A file never shrinks, and bbolt writes the list of all its free pages with each commit. So commits leave out a long list, and
// Close writes it. After a crash, restoreFreeList writes it before bbolt opens the file: bbolt's own scan panics at the first
// damaged key, partly in a goroutine that guard doesn't cover.

// maxFreeList is the most free pages that a commit lists, with 8 bytes each.
const maxFreeList = 4096

func hasLongFreeList(db *bbolt.DB) bool {
	stats := db.Stats()
	return stats.FreePageN+stats.PendingPageN > maxFreeList
}

// bbolt's file format, version 2. A page begins with its id (8 bytes), its type (2), the number of its elements (2) and the
// number of further pages that it spans (4).
const (
	headerBytes  = 16
	elementBytes = 16

	branchPage   = 0x01
	leafPage     = 0x02
	freeListPage = 0x10

	// Offsets in a meta page, of which a file begins with two.
	metaMagic, metaPageSize, metaRoot, metaFreeList, metaPages, metaTransaction, metaChecksum = 16, 24, 32, 48, 56, 64, 72

	magic, formatVersion = 0xed0cdaed, 2
	noFreeList           = math.MaxUint64
)

var native = binary.NativeEndian

// A meta is the beginning of a meta page.
type meta [metaChecksum + 8]byte

func (m *meta) get(offset int) uint64    { return native.Uint64(m[offset:]) }
func (m *meta) set(offset int, n uint64) { native.PutUint64(m[offset:], n) }
func (m *meta) pageSize() int64          { return int64(native.Uint32(m[metaPageSize:])) }

func (m *meta) checksum() uint64 {
	sum := fnv.New64a()
	sum.Write(m[headerBytes:metaChecksum])
	return sum.Sum64()
}

// readMeta returns the meta page at an offset, or nil unless there is a valid one.
func readMeta(f *os.File, at int64) *meta {
	m := new(meta)
	_, err := f.ReadAt(m[:], at)
	if err != nil || native.Uint32(m[metaMagic:]) != magic || native.Uint32(m[metaMagic+4:]) != formatVersion ||
		m.get(metaChecksum) != m.checksum() {
		return nil
	}
	return m
}

// metaWithoutList returns the meta page that bbolt will use, if that has no free list. It leaves all errors to bbolt.
func metaWithoutList(f *os.File) *meta {
	m := readMeta(f, 0)
	if m != nil {
		if second := readMeta(f, m.pageSize()); second != nil && second.get(metaTransaction) > m.get(metaTransaction) {
			m = second
		}
	}
	for size := int64(1 << 10); m == nil && size <= 1<<24; size *= 2 { // The first one is damaged, so the page size is unknown.
		m = readMeta(f, size)
	}
	if m == nil || m.get(metaFreeList) != noFreeList {
		return nil
	}
	return m
}

// restoreFreeList gives a file a free list if it has none. The transaction's number stays, because FileIndexes would take
// a new one for another program's.
func restoreFreeList(path string) error {
	f, err := osutil.OpenRegular(path, os.O_RDWR, 0)
	if err != nil {
		return nil // bbolt creates the file, or reports the error.
	}
	defer f.Close()
	if metaWithoutList(f) == nil {
		return nil
	}
	// A reader's lock keeps writers out. Two programs that get this far write the same bytes.
	reader, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: time.Second})
	if err != nil {
		return err
	}
	defer reader.Close()
	m := metaWithoutList(f)
	if m == nil {
		return nil
	}
	info, err := f.Stat()
	if err != nil {
		return err
	}
	if size := int64(m.get(metaPages)) * m.pageSize(); info.Size() < size {
		return fmt.Errorf("%w: it has %d bytes of %d", errDamaged, info.Size(), size)
	}
	return appendFreeList(f, m, freePages(f, m))
}

// freePages returns the pages that no bucket uses. It ignores keys and values. If the tree itself is damaged, any page may
// still be needed, so none is free.
func freePages(f *os.File, m *meta) (free []uint64) {
	pages, pageSize := m.get(metaPages), uint64(m.pageSize())
	isUsed, start := make([]bool, pages), make([]byte, pageSize)
	type subtree struct {
		page       uint64
		hasBuckets bool
	}
	for todo := []subtree{{m.get(metaRoot), true}}; len(todo) > 0; {
		t := todo[len(todo)-1]
		todo = todo[:len(todo)-1]
		if t.page < 2 || t.page >= pages {
			return nil
		}
		at := int64(t.page * pageSize)
		if _, err := f.ReadAt(start, at); err != nil {
			return nil
		}
		kind, count, span := native.Uint16(start[8:]), int(native.Uint16(start[10:])), 1+uint64(native.Uint32(start[12:]))
		// bbolt splits a node long before its table of elements fills a page.
		if native.Uint64(start) != t.page || kind != branchPage && kind != leafPage || t.page+span > pages ||
			headerBytes+count*elementBytes > len(start) {
			return nil
		}
		for page := t.page; page < t.page+span; page++ {
			if isUsed[page] {
				return nil
			}
			isUsed[page] = true
		}
		for i := range count {
			offset := uint64(headerBytes + i*elementBytes)
			field := func(n uint64) uint64 { return uint64(native.Uint32(start[offset+4*n:])) }
			if kind == branchPage { // the key's position and size, and the child
				todo = append(todo, subtree{native.Uint64(start[offset+8:]), t.hasBuckets})
				continue
			}
			value := offset + field(1) + field(2) // after the flags: the key's position and size, and the value's size
			if value+field(3) > span*pageSize {
				return nil
			}
			if t.hasBuckets {
				var root [8]byte
				if _, err := f.ReadAt(root[:], at+int64(value)); err != nil {
					return nil
				}
				if page := native.Uint64(root[:]); page != 0 { // Otherwise the bucket is inline.
					todo = append(todo, subtree{page, false})
				}
			}
		}
	}
	for page := uint64(2); page < pages; page++ {
		if !isUsed[page] {
			free = append(free, page)
		}
	}
	return free
}

// appendFreeList writes a list behind the last page, which neither meta page can refer to, and then updates both of them.
// The one of the earlier commit comes first, so that the last commit survives a crash at any point.
func appendFreeList(f *os.File, m *meta, free []uint64) error {
	id, pageSize := m.get(metaPages), m.pageSize()
	span := (headerBytes + 8*int64(1+len(free)) + pageSize - 1) / pageSize
	list := native.AppendUint64(make([]byte, 0, span*pageSize), id)
	list = native.AppendUint16(native.AppendUint16(list, freeListPage), math.MaxUint16) // The first element has the count.
	list = native.AppendUint64(native.AppendUint32(list, uint32(span-1)), uint64(len(free)))
	for _, page := range free {
		list = native.AppendUint64(list, page)
	}
	if _, err := f.WriteAt(list[:cap(list)], int64(id)*pageSize); err != nil || f.Sync() != nil {
		return nil // A full disk must not keep the file closed. bbolt's scan needs no space.
	}
	m.set(metaFreeList, id)
	m.set(metaPages, id+uint64(span))
	m.set(metaChecksum, m.checksum())
	last := int64(m.get(metaTransaction) % 2)
	for _, page := range []int64{1 - last, last} {
		_, err := f.WriteAt(m[headerBytes:], page*pageSize+headerBytes)
		if err := cmp.Or(err, f.Sync()); err != nil {
			return err
		}
	}
	return nil
}
