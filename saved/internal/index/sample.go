package index

import (
	"context"
	"maps"
	"slices"

	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// CheckSample distrusts the indexes whose stored rows differ from their functions' results for a few objects. Call it before the
// node takes shards. It gives up after an error, because the scrub checks all objects anyway.
func (k *Keeper) CheckSample(ctx context.Context) {
	if len(k.Definitions) == 0 {
		return
	}
	before, err := k.Store.Marks(ctx, k.Kind)
	if err != nil {
		return
	}
	sample, err := k.Store.Sample(ctx, k.Kind)
	if err != nil {
		return
	}
	var after *indexapi.Marks
	for _, s := range sample {
		shard := storeapi.SlotOf(s.ID)
		mark := decodeMark(before.Shards[shard].Mark)
		isMarked := func(d Definition, marks *indexapi.Marks) bool {
			return k.isComplete(mark, d.Name, d.Version, marks.Shards[shard].Term, marks.Tables)
		}
		for _, d := range k.Definitions {
			if k.isDistrusted[d.Name].Load() || !isMarked(d, before) || k.agrees(d, s) {
				continue
			}
			if after == nil { // Another program may have taken the shard since, and have written the object.
				if after, err = k.Store.Marks(ctx, k.Kind); err != nil {
					return
				}
			}
			if isMarked(d, after) {
				k.distrust(d.Name)
			}
		}
	}
}

// agrees reports whether an object has the rows that an index's function gives it. Damage is no sign of another function.
func (k *Keeper) agrees(d Definition, s indexapi.Sampled) bool {
	have, isIntact := k.listed(s.ID, s.List)
	o, err := storage.ReadObject(s.ID, s.Object)
	if !isIntact || err != nil || o.Kind != string(k.Kind) || o.IsImplicit {
		return true
	}
	want := rows{}
	_ = k.addRows(want, d, s.ID, o.Key, o.Recipe) // A failure leaves a notice.
	for key := range have {
		if k.Kind.IndexOf(key) != d.Name {
			delete(have, key)
		}
	}
	return slices.Equal(slices.Sorted(maps.Keys(have)), slices.Sorted(maps.Keys(want)))
}
