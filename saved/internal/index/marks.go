package index

import (
	"context"
	"slices"
	"time"

	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/vat/ref"
)

// decodeMark treats a damaged mark like a missing one.
func decodeMark(value []byte) (mark storeapi.IndexMark) {
	if value == nil || ref.Unmarshal(value, &mark) != nil {
		return storeapi.IndexMark{}
	}
	return mark
}

// strideFor returns the program's stride if the program maintains a version of an index, or else zero.
func (k *Keeper) strideFor(name string, version int64) indexapi.Stride {
	if k.declaresVersion(name, version) {
		return k.Stride
	}
	return 0
}

// isComplete reports whether a shard's mark shows that a version of an index is complete in a term. tables is from the Marks.
func (k *Keeper) isComplete(mark storeapi.IndexMark, name string, version int64, term, tables string) bool {
	if !slices.Contains(mark.Indexes, storeapi.MarkedIndex{Name: name, Version: version, IsComplete: true}) {
		return false
	}
	if tables != "" && mark.Tables == tables {
		mark.Term = indexapi.WithOriginOf(mark.Term, term)
	}
	return indexapi.Stride(mark.Stride).Connects(mark.Term, term) || k.strideFor(name, version).Connects(mark.Term, term)
}

// A survey says in how many shards each version of a kind's indexes was complete in a generation. An index that was complete
// in all of them stays so while only programs that maintain it begin terms, unless it has a shard's notice.
type survey struct {
	generation string
	indexes    []storeapi.IndexStatus
	ended      time.Time
}

func (k *Keeper) readSurvey(ctx context.Context) (*survey, error) {
	marks, err := k.Store.Marks(ctx, k.Kind)
	if err != nil {
		return nil, err
	}
	s := &survey{generation: marks.Generation, ended: time.Now()}
	for _, shard := range marks.Shards {
		mark := decodeMark(shard.Mark)
		for _, x := range mark.Indexes {
			i := s.find(x.Name, x.Version)
			if i < 0 {
				i, s.indexes = len(s.indexes), append(s.indexes, storeapi.IndexStatus{Name: x.Name, Version: x.Version})
			}
			if k.isComplete(mark, x.Name, x.Version, shard.Term, marks.Tables) {
				s.indexes[i].ReadyShards++
			}
		}
	}
	return s, nil
}

func (s *survey) find(name string, version int64) int {
	return slices.IndexFunc(s.indexes, func(x storeapi.IndexStatus) bool { return x.Name == name && x.Version == version })
}

func (s *survey) readyShards(name string, version int64) uint16 {
	if i := s.find(name, version); i >= 0 {
		return s.indexes[i].ReadyShards
	}
	return 0
}

// surveyAfter returns a later survey than stale, which may be nil. All queries share it, so it doesn't end with ctx.
func (k *Keeper) surveyAfter(ctx context.Context, stale *survey) (*survey, error) {
	if latest := k.latest.Load(); latest != stale {
		return latest, nil
	}
	result := k.surveying.DoChan("", func() (any, error) {
		s, err := k.readSurvey(context.Background())
		if err == nil {
			k.latest.Store(s)
		}
		return nil, err
	})
	select {
	case r := <-result:
		return k.latest.Load(), r.Err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}
