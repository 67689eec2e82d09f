package indexapi

import (
	"bytes"
	"iter"
	"slices"

	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/storeapi"
)

// Bounds of a sample. It also ends at PageBytes.
const (
	SampleObjects = 256
	SampleDepth   = 8 // lists and objects that are examined in each shard
)

// A Sampled is an object's entry and its list of rows. Each is nil if it is missing.
type Sampled struct {
	ID           string
	Object, List []byte
}

// SampleOf chooses a sample for Store.Sample. entries yields a shard's entries with a prefix, in order.
//
// The candidates are the first objects in each shard that have a list, which finds those of a small kind in a large store,
// and the kind's objects among the first ones of any kind, which finds those without rows. The shards take turns.
func SampleOf(kind Layout, entries func(shard int, prefix string) iter.Seq2[string, []byte]) (all []Sampled) {
	var ids [storeapi.Slots][]string
	for shard := range ids {
		for _, prefix := range []string{kind.Lists() + string([]byte{byte(shard)}), diskkey.Objects} {
			examined := 0
			for key, value := range entries(shard, prefix) {
				if IsEntry(key) || storeapi.IsOwner(string(kind), value) {
					ids[shard] = append(ids[shard], IDOf(key))
				}
				if examined++; examined == SampleDepth {
					break
				}
			}
		}
		slices.Sort(ids[shard])
		ids[shard] = slices.Compact(ids[shard])
	}
	get := func(shard int, key string) []byte {
		for _, value := range entries(shard, key) {
			return bytes.Clone(value)
		}
		return nil
	}
	size := 0
	for place := range 2 * SampleDepth {
		for shard, ids := range ids {
			if place < len(ids) && len(all) < SampleObjects && size < PageBytes {
				s := Sampled{ids[place], get(shard, diskkey.Objects+ids[place]), get(shard, kind.Lists()+ids[place])}
				all, size = append(all, s), size+len(s.Object)+len(s.List)
			}
		}
	}
	return all
}
