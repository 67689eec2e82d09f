package storage

import (
	"slices"
	"strings"

	"github.com/vatwork/vatwork/saved/database"
)

// LastChanges returns the last change of each entry, in the order of the keys. It doesn't modify entries, and returns that
// slice itself if it is such a result already.
func LastChanges(entries []database.Entry) []database.Entry {
	isStrict := true
	for i := 1; i < len(entries) && isStrict; i++ {
		isStrict = entries[i-1].Key < entries[i].Key
	}
	if isStrict {
		return entries
	}
	entries = slices.Clone(entries)
	slices.Reverse(entries)
	slices.SortStableFunc(entries, func(a, b database.Entry) int { return strings.Compare(a.Key, b.Key) })
	return slices.CompactFunc(entries, func(a, b database.Entry) bool { return a.Key == b.Key })
}
