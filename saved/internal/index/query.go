package index

import (
	"context"
	"slices"

	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// A readiness records that a version of an index was complete in all shards. That stays true while the generation is the
// same, unless the index has a shard's notice.
type readiness struct {
	version    int64
	generation string
	sample     []byte // the position of any row; nil while the index is empty
}

// Query answers a request. The node need not declare the index, or own any shard.
func (k *Keeper) Query(ctx context.Context, r storeapi.IndexRequest) (storeapi.IndexPage, error) {
	k.mu.Lock()
	known, isKnown := k.ready[r.Index]
	k.mu.Unlock()
	if isKnown && known.version == r.Version && known.sample != nil {
		page, isComplete, err := k.readPage(ctx, r, known)
		if isComplete || err != nil {
			return page, err
		}
	}
	for ctx.Err() == nil {
		marks, err := k.Store.Marks(ctx, k.Kind)
		if err != nil {
			return storeapi.IndexPage{}, err
		}
		all := summarize(marks)
		i := find(all, r.Index, r.Version)
		if i < 0 {
			return storeapi.IndexPage{}, nil
		}
		if all[i].ReadyShards < storeapi.Slots {
			return storeapi.IndexPage{ReadyShards: all[i].ReadyShards}, nil
		}
		known = readiness{version: r.Version, generation: marks.Generation}
		if known.sample, _, err = k.peek(ctx, r.Index); err != nil {
			return storeapi.IndexPage{}, err
		}
		page, isComplete, err := k.readPage(ctx, r, known)
		if isComplete {
			k.mu.Lock()
			k.ready[r.Index] = known
			k.mu.Unlock()
		}
		if isComplete || err != nil {
			return page, err
		}
		// A shard has moved between the reads.
	}
	return storeapi.IndexPage{}, context.Cause(ctx)
}

// readPage reads rows, and reports whether known still held in their snapshot.
func (k *Keeper) readPage(ctx context.Context, r storeapi.IndexRequest, known readiness) (page storeapi.IndexPage, isComplete bool, err error) {
	prefix, limit := k.Kind.Rows(r.Index), int(min(max(r.Limit, 1), indexapi.PageRows))
	found, err := k.Store.Scan(ctx, indexapi.Scan{
		From: prefix + string(r.From), To: prefix + string(r.To), Descending: r.Descending, Limit: limit, Notices: k.Kind.Notices(r.Index),
	})
	if err != nil || found.Generation != known.generation || found.Notice == indexapi.Building {
		return page, false, err
	}
	page = storeapi.IndexPage{
		ReadyShards: storeapi.Slots, Sample: known.sample, Failure: found.Notice,
		Rows: make([]storeapi.IndexRow, len(found.Rows)), HasMore: found.IsFull(limit),
	}
	for i, row := range found.Rows {
		page.Rows[i].Position = []byte(row.Key[len(prefix):])
		if o, err := storage.ReadObject(indexapi.IDOf(row.Key), row.Object); err == nil {
			page.Rows[i].Key, page.Rows[i].Recipe = []byte(o.Key), o.Recipe
		}
	}
	return page, true, nil
}

// peek returns the position of an index's first row, and its first failure.
func (k *Keeper) peek(ctx context.Context, index string) (sample []byte, failure string, err error) {
	prefix := k.Kind.Rows(index)
	found, err := k.Store.Scan(ctx, indexapi.Scan{From: prefix, To: indexapi.End(prefix), Limit: 1, Notices: k.Kind.ObjectNotice(index, "")})
	if len(found.Rows) > 0 {
		sample = []byte(found.Rows[0].Key[len(prefix):])
	}
	return sample, found.Notice, err
}

// List describes each version of the indexes that the store has, or that this node declares.
func (k *Keeper) List(ctx context.Context) ([]storeapi.IndexStatus, error) {
	marks, err := k.Store.Marks(ctx, k.Kind)
	if err != nil {
		return nil, err
	}
	all := summarize(marks)
	for _, d := range k.Definitions {
		if i := find(all, d.Name, d.Version); i >= 0 {
			all[i].IsDeclared = true
		} else {
			all = append(all, storeapi.IndexStatus{Name: d.Name, Version: d.Version, IsDeclared: true})
		}
	}
	for i := range all {
		if all[i].Sample, all[i].Failure, err = k.peek(ctx, all[i].Name); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// summarize counts the shards in which each version of an index is complete.
func summarize(marks *indexapi.Marks) (all []storeapi.IndexStatus) {
	for _, shard := range marks.Shards {
		mark := decodeMark(shard.Mark)
		for _, x := range mark.Indexes {
			i := find(all, x.Name, x.Version)
			if i < 0 {
				i, all = len(all), append(all, storeapi.IndexStatus{Name: x.Name, Version: x.Version})
			}
			if x.IsComplete && mark.Term == shard.Term {
				all[i].ReadyShards++
			}
		}
	}
	return all
}

func find(all []storeapi.IndexStatus, name string, version int64) int {
	return slices.IndexFunc(all, func(x storeapi.IndexStatus) bool { return x.Name == name && x.Version == version })
}
