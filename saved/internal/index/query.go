package index

import (
	"context"
	"time"

	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/internal/storage"
)

// resurveyAfter is how long a survey that has found an index incomplete answers further queries.
const resurveyAfter = 50 * time.Millisecond

// Query answers a request. The node need not declare the index, or own any shard.
func (k *Keeper) Query(ctx context.Context, r storeapi.IndexRequest) (storeapi.IndexPage, error) {
	if isDistrusted := k.isDistrusted[r.Index]; isDistrusted != nil && isDistrusted.Load() { // The marks may not say so yet.
		if unchecked := len(k.shards(func(s *Shard) bool { return !s.isChecked.Load() })); unchecked > 0 {
			return storeapi.IndexPage{ReadyShards: uint16(storeapi.Slots - unchecked)}, nil
		}
	}
	began := time.Now()
	for known := (*survey)(nil); ; {
		var err error
		if known, err = k.surveyAfter(ctx, known); err != nil {
			return storeapi.IndexPage{}, err
		}
		ready := known.readyShards(r.Index, r.Version)
		if ready == storeapi.Slots {
			if page, isComplete, err := k.readPage(ctx, r, known); isComplete || err != nil {
				return page, err
			}
		} else if began.Sub(known.ended) < resurveyAfter {
			return storeapi.IndexPage{ReadyShards: ready}, nil
		}
	}
}

// A version is one version of an index.
type version struct {
	name   string
	number int64
}

// readPage reads rows, and reports whether the index was still complete in their snapshot.
func (k *Keeper) readPage(ctx context.Context, r storeapi.IndexRequest, known *survey) (page storeapi.IndexPage, isComplete bool, err error) {
	prefix, limit := k.Kind.Rows(r.Index), int(min(max(r.Limit, 1), indexapi.PageRows))
	scan := indexapi.Scan{From: prefix + string(r.From), To: prefix + string(r.To), Descending: r.Descending, Limit: limit, Notices: k.Kind.Notices(r.Index)}
	stored, _ := k.samples.Load(version{r.Index, r.Version})
	sample, hasSample := stored.([]byte)
	if !hasSample {
		scan.First = prefix
	}
	found, err := k.Store.Scan(ctx, scan)
	if err != nil || !k.strideFor(r.Index, r.Version).Connects(known.generation, found.Generation) || found.Notice == indexapi.Building {
		return page, false, err
	}
	if found.First != "" {
		sample = []byte(found.First[len(prefix):])
		k.samples.Store(version{r.Index, r.Version}, sample)
	}
	page = storeapi.IndexPage{
		ReadyShards: storeapi.Slots, Sample: sample, Failure: found.Notice,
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

// List describes each version of the indexes that the store has, or that this node declares.
func (k *Keeper) List(ctx context.Context) ([]storeapi.IndexStatus, error) {
	s, err := k.readSurvey(ctx)
	if err != nil {
		return nil, err
	}
	for _, d := range k.Definitions {
		if s.find(d.Name, d.Version) < 0 {
			s.indexes = append(s.indexes, storeapi.IndexStatus{Name: d.Name, Version: d.Version})
		}
	}
	for i := range s.indexes {
		x := &s.indexes[i]
		prefix := k.Kind.Rows(x.Name)
		found, err := k.Store.Scan(ctx, indexapi.Scan{Limit: 1, First: prefix, Notices: k.Kind.ObjectNotice(x.Name, "")})
		if err != nil {
			return nil, err
		}
		x.IsDeclared, x.Failure = k.declaresVersion(x.Name, x.Version), found.Notice
		if found.First != "" {
			x.Sample = []byte(found.First[len(prefix):])
		}
	}
	return s.indexes, nil
}
