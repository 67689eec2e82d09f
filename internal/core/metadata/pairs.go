package metadata

import (
	"maps"
	"slices"
)

// Pairs returns values as alternating keys and values, sorted by key.
func Pairs(values map[string]string) (pairs []string) {
	for _, key := range slices.Sorted(maps.Keys(values)) {
		pairs = append(pairs, key, values[key])
	}
	return pairs
}
