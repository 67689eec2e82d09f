package index

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/syncutil/lock"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/commit"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Shard maintains one kind's indexes in one shard, for as long as the node owns it. Its locks are taken in the order
// of their fields.
type Shard struct {
	keeper *Keeper
	number int
	lease  *lease.Lease
	queue  *commit.SlotQueue

	isLoaded  atomic.Bool                        // The previous owner's mark was read, and the next two fields are set.
	tables    string                             // see indexapi.Marks
	inherited map[string]bool                    // declared indexes that the previous owner left complete
	isChecked atomic.Bool                        // All objects were compared with their rows.
	marked    atomic.Pointer[storeapi.IndexMark] // as stored; nil if that is unknown, or another program's

	working    lock.Lock // held while a page is repaired or the mark is written; guards the fields below
	checked    string    // the greatest ID that was compared; "" at the start and at the end
	undeclared []storeapi.MarkedIndex

	writing lock.RWLock // shared by objects' writes, and exclusive while a repair writes; guards repairs
	repairs int         // invalidates all caches

	damaged sync.Map // the IDs of the damaged objects that repairPage has met

	mu      sync.Mutex
	written map[string]*commit.Write // each object's last write since the current repairPage began; nil without one
}

// NewShard is called when the node has taken a shard. Config.Shard must return the result from now on.
func (k *Keeper) NewShard(number int, l *lease.Lease, queue *commit.SlotQueue) *Shard {
	lock.Signal(k.markSoon)
	return &Shard{keeper: k, number: number, lease: l, queue: queue, working: lock.New(), writing: lock.NewRW()}
}

func (s *Shard) terms() (previous, current string) { return s.lease.Database.(indexapi.Held).Terms() }

// load takes over the previous owner's mark, once. marks must have been read after the node took the shard.
func (s *Shard) load(marks *indexapi.Marks) {
	s.working.Lock()
	defer s.working.Unlock()
	if s.isLoaded.Load() {
		return
	}
	mark := decodeMark(marks.Shards[s.number].Mark)
	previous, _ := s.terms()
	s.tables, s.inherited = marks.Tables, map[string]bool{}
	for _, d := range s.keeper.Definitions {
		s.inherited[d.Name] = s.keeper.isComplete(mark, d.Name, d.Version, previous, marks.Tables)
	}
	for _, x := range mark.Indexes {
		if !s.keeper.declares(x.Name) {
			s.undeclared = append(s.undeclared, storeapi.MarkedIndex{Name: x.Name, Version: x.Version})
		}
	}
	if mark.Stride == int64(s.keeper.Stride) && mark.Tables == s.tables && s.isCurrent(&mark) {
		s.marked.Store(&mark)
	}
	s.isLoaded.Store(true)
}

// wantedMark returns the mark for the declared indexes. The shard must be loaded.
func (s *Shard) wantedMark() (mark storeapi.IndexMark) {
	_, mark.Term = s.terms()
	mark.Stride, mark.Tables = int64(s.keeper.Stride), s.tables
	for _, d := range s.keeper.Definitions {
		isComplete := s.isChecked.Load() || s.inherited[d.Name] && !s.keeper.isDistrusted[d.Name].Load()
		mark.Indexes = append(mark.Indexes, storeapi.MarkedIndex{Name: d.Name, Version: d.Version, IsComplete: isComplete})
	}
	return mark
}

// isCurrent reports whether a mark of this program says all that wantedMark would.
func (s *Shard) isCurrent(mark *storeapi.IndexMark) bool {
	want := s.wantedMark()
	return s.keeper.Stride.Connects(mark.Term, want.Term) && slices.Equal(mark.Indexes, want.Indexes)
}

func (s *Shard) needsMark() bool {
	stored := s.marked.Load()
	return stored == nil || !s.isCurrent(stored)
}

// isReady reports whether the stored mark has all declared indexes as complete.
func (s *Shard) isReady() bool {
	stored := s.marked.Load()
	return stored != nil && !slices.ContainsFunc(stored.Indexes, func(x storeapi.MarkedIndex) bool { return !x.IsComplete })
}

// mark updates the stored mark.
func (s *Shard) mark() error {
	s.working.Lock()
	defer s.working.Unlock()
	return s.writeMarkLocked()
}

// writeMarkLocked writes the mark together with other entries. Nodes cache the marks until a term changes, so an
// incomplete index also gets a notice, which every query reads.
func (s *Shard) writeMarkLocked(entries ...database.Entry) (err error) {
	kind, mark := s.keeper.Kind, s.wantedMark()
	for _, x := range mark.Indexes {
		notice := database.Entry{Key: kind.ShardNotice(x.Name, s.number)}
		if !x.IsComplete {
			notice.Value = []byte(indexapi.Building)
		}
		entries = append(entries, notice)
	}
	entry := database.Entry{Key: kind.Mark(s.number)}
	stored := mark
	stored.Indexes = slices.Concat(mark.Indexes, s.undeclared)
	if len(stored.Indexes) > 0 {
		if entry.Value, err = ref.Marshal(&stored); err != nil {
			return err
		}
	}
	if err := s.commit(append(entries, entry)); err != nil {
		s.marked.Store(nil)
		return err
	}
	s.marked.Store(&mark)
	return nil
}

// checkPage repairs the next page of a shard that is not checked yet.
func (s *Shard) checkPage(ctx context.Context) (*page, error) {
	s.working.Lock()
	defer s.working.Unlock()
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	p, err := s.repairPage(ctx, s.checked, "")
	if err == nil {
		s.checked = p.last
		s.isChecked.Store(p.last == "")
	}
	return p, err
}

// Drop removes an index that the program doesn't declare from the shard. It is idempotent.
func (s *Shard) Drop(ctx context.Context, name string) error {
	if s.keeper.declares(name) {
		return exception.Failed("a node still declares the index %q: remove it from the program first", name)
	}
	if err := s.drop(ctx, name); err != nil {
		return exception.Unread("the index", err)
	}
	return nil
}

func (s *Shard) drop(ctx context.Context, name string) error {
	if err := s.keeper.load(ctx, []*Shard{s}); err != nil {
		return err
	}
	for after, hasMore := "", true; hasMore; hasMore = after != "" {
		s.working.Lock()
		p, err := s.repairPage(ctx, after, name)
		s.working.Unlock()
		if err != nil {
			return err
		}
		after = p.last
	}
	s.working.Lock()
	defer s.working.Unlock()
	s.undeclared = slices.DeleteFunc(s.undeclared, func(x storeapi.MarkedIndex) bool { return x.Name == name })
	return s.writeMarkLocked(database.Entry{Key: s.keeper.Kind.ShardNotice(name, s.number)})
}
