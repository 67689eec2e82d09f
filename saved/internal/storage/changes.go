package storage

import (
	"cmp"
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
	order := make([]int32, len(entries)) // A stable sort would move the entries, with their pointers, many times.
	for i := range order {
		order[i] = int32(i)
	}
	slices.SortFunc(order, func(a, b int32) int { return cmp.Or(strings.Compare(entries[a].Key, entries[b].Key), int(b-a)) })
	order = slices.CompactFunc(order, func(a, b int32) bool { return entries[a].Key == entries[b].Key })
	last := make([]database.Entry, len(order))
	for i, from := range order {
		last[i] = entries[from]
	}
	return last
}
