package indexapi

import (
	"strings"

	"github.com/vatwork/vatwork/internal/api/diskkey"
)

// Prefix begins the keys of all index entries. A shard's owner reads and writes them like its other entries, but the
// database keeps those of all shards in one ordered range, which exports leave out.
//
//	jKIND/rINDEX/KEY\0ID    a row; its value is empty
//	jKIND/nINDEX/0SHARD     a notice that the shard's rows are incomplete; its value is Building
//	jKIND/nINDEX/1ID        a notice that the index function fails on an object; its value is the error
//	jKIND/lID               a storeapi.RowList with the keys of an object's rows and notices
//	jKIND/mSHARD            a storeapi.IndexMark
//
// ID is an object's ID, which begins with its shard. A row's position is KEY\0ID.
const Prefix = diskkey.Indexes

// Building is the value of a shard's notice.
const Building = "building"

const idBytes = 16

// IsEntry reports whether a key in a shard belongs to an index.
func IsEntry(key string) bool { return strings.HasPrefix(key, Prefix) }

// A Layout is the name of a kind. Its methods return the keys of the kind's index entries, or their prefixes.
type Layout string

func (l Layout) All() string                 { return Prefix + string(l) + "/" }
func (l Layout) Rows(index string) string    { return l.All() + "r" + index + "/" }
func (l Layout) Notices(index string) string { return l.All() + "n" + index + "/" }
func (l Layout) Lists() string               { return l.All() + "l" }
func (l Layout) Marks() string               { return l.All() + "m" }
func (l Layout) Mark(shard int) string       { return l.Marks() + string([]byte{byte(shard)}) }

func (l Layout) ObjectNotice(index, id string) string { return l.Notices(index) + "1" + id }

func (l Layout) ShardNotice(index string, shard int) string {
	return l.Notices(index) + "0" + string([]byte{byte(shard)})
}

// IndexOf returns the index that a row or notice belongs to, or "" for another key.
func (l Layout) IndexOf(key string) string {
	rest, isOfKind := strings.CutPrefix(key, l.All())
	if !isOfKind || rest == "" || rest[0] != 'r' && rest[0] != 'n' {
		return ""
	}
	index, _, _ := strings.Cut(rest[1:], "/")
	return index
}

// KindOfMark returns the kind if an index entry is a mark.
func KindOfMark(key string) (kind string, isMark bool) {
	kind, rest, _ := strings.Cut(key[len(Prefix):], "/")
	return kind, strings.HasPrefix(rest, "m")
}

// Position returns the position of an object's row. The zero sorts a key before its extensions.
func Position(key, id string) string { return key + "\x00" + id }

// IDOf returns the object's ID from a row's key or position.
func IDOf(row string) string { return row[max(0, len(row)-idBytes):] }

// End returns the least string that is greater than all strings with a prefix. For "", it is the end of all positions.
func End(prefix string) string {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < 0xff {
			return prefix[:i] + string([]byte{prefix[i] + 1})
		}
	}
	return "\xff"
}
