package index

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"

	"github.com/vatwork/vatwork/internal/api/indexapi"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/base/syncutil"
	"github.com/vatwork/vatwork/internal/base/syncutil/lock"
)

// Config configures a Keeper.
type Config struct {
	Kind        indexapi.Layout
	Definitions []Definition    // may be empty
	Stride      indexapi.Stride // of the program
	Store       indexapi.Store
	Log         *slog.Logger
	Shard       func(number int) *Shard // returns nil unless the node owns the shard
	Interval    time.Duration           // between checks for shards whose terms have changed
}

// A Keeper maintains one kind's indexes in a node's shards, and answers queries about all shards.
type Keeper struct {
	Config
	isDistrusted        map[string]*atomic.Bool // by declared index
	markSoon, checkSoon chan struct{}

	surveying singleflight.Group
	latest    atomic.Pointer[survey] // nil before the first query
	samples   sync.Map               // of a version: []byte, the position of any row; missing while the index is empty
}

// NewKeeper returns a Keeper without shards.
func NewKeeper(c Config) *Keeper {
	k := &Keeper{
		Config: c, isDistrusted: map[string]*atomic.Bool{},
		markSoon: make(chan struct{}, 1), checkSoon: make(chan struct{}, 1),
	}
	for _, d := range c.Definitions {
		k.isDistrusted[d.Name] = new(atomic.Bool)
	}
	return k
}

// builders is how many shards are built at once. It bounds the memory of a build, and its share of the database.
const builders = 4

// The scrub reads at most this much per second, and works for at most a quarter of the time.
const (
	scrubObjects = 2560
	scrubBytes   = 1 << 20
)

// Run keeps the declared indexes complete until ctx is done. Marking has its own goroutine, because a build can take long.
func (k *Keeper) Run(ctx context.Context) {
	if len(k.Definitions) == 0 {
		return
	}
	var marking sync.WaitGroup
	defer marking.Wait()
	marking.Go(func() { k.repeat(ctx, k.markShards, k.markSoon, time.Tick(k.Interval)) })
	k.repeat(ctx, k.checkShards, k.checkSoon, nil)
}

// repeat calls step after each signal and tick, and retries it after errors.
func (k *Keeper) repeat(ctx context.Context, step func(context.Context) error, signal <-chan struct{}, tick <-chan time.Time) {
	pauses := clock.Backoff{First: 20 * time.Millisecond, Max: time.Second}
	for failures := 0; ctx.Err() == nil; {
		if err := step(ctx); err != nil {
			if failures == 5 { // A few are normal while shards move.
				syncutil.CutLong(k.Log).Warn("indexes can't be built: trying again", "kind", k.Kind, "err", err)
			}
			clock.Sleep(ctx, pauses.At(failures))
			failures++
			continue
		}
		failures = 0
		select {
		case <-signal:
		case <-tick:
		case <-ctx.Done():
		}
	}
}

// shards returns the node's shards that match a condition.
func (k *Keeper) shards(matches func(*Shard) bool) (found []*Shard) {
	for number := range storeapi.Slots {
		if s := k.Shard(number); s != nil && s.lease.Lost.Err() == nil && matches(s) {
			found = append(found, s)
		}
	}
	return found
}

func forEach(shards []*Shard, atOnce int, f func(*Shard) error) error {
	var group errgroup.Group
	group.SetLimit(atOnce)
	for _, s := range shards {
		group.Go(func() error { return f(s) })
	}
	return group.Wait()
}

// load loads the shards that need it, with one read.
func (k *Keeper) load(ctx context.Context, shards []*Shard) error {
	if !slices.ContainsFunc(shards, func(s *Shard) bool { return !s.isLoaded.Load() }) {
		return nil
	}
	marks, err := k.Store.Marks(ctx, k.Kind)
	if err != nil {
		return err
	}
	for _, s := range shards {
		s.load(marks)
	}
	return nil
}

func (k *Keeper) markShards(ctx context.Context) error {
	shards := k.shards((*Shard).needsMark)
	if len(shards) == 0 {
		return nil
	}
	if err := k.load(ctx, shards); err != nil {
		return err
	}
	defer lock.Signal(k.checkSoon)
	if shards = slices.DeleteFunc(shards, func(s *Shard) bool { return !s.needsMark() }); len(shards) == 0 {
		return nil // They have all inherited their marks.
	}
	rand.Shuffle(len(shards), func(i, j int) { shards[i], shards[j] = shards[j], shards[i] })
	if err := shards[0].mark(); err != nil { // While the database refuses writes, one attempt is enough.
		return err
	}
	return forEach(shards[1:], len(shards), (*Shard).mark) // These share commits.
}

// checkShards builds the shards that queries are waiting for, and scrubs the others.
func (k *Keeper) checkShards(ctx context.Context) error {
	for {
		unchecked := k.shards(func(s *Shard) bool { return s.marked.Load() != nil && !s.isChecked.Load() })
		if len(unchecked) == 0 {
			return nil
		}
		var err error
		if urgent := slices.DeleteFunc(slices.Clone(unchecked), (*Shard).isReady); len(urgent) > 0 {
			err = k.build(ctx, urgent)
		} else {
			err = k.scrub(ctx, unchecked[0])
		}
		if err != nil {
			return err
		}
	}
}

// scrub checks one page, and pauses.
func (k *Keeper) scrub(ctx context.Context, s *Shard) error {
	began := time.Now()
	p, err := s.checkPage(ctx)
	if err != nil {
		return err
	}
	if s.needsMark() { // The index was distrusted during the shard's last page.
		lock.Signal(k.markSoon)
	}
	clock.Sleep(ctx, max(3*time.Since(began), time.Duration(p.objects)*time.Second/scrubObjects, time.Duration(p.bytes)*time.Second/scrubBytes))
	return nil
}

func (k *Keeper) build(ctx context.Context, shards []*Shard) error {
	began := time.Now()
	err := forEach(shards, builders, func(s *Shard) (err error) {
		for err == nil && !s.isChecked.Load() {
			_, err = s.checkPage(ctx)
		}
		lock.Signal(k.markSoon)
		return err
	})
	if err == nil {
		k.Log.Info("built indexes", "kind", k.Kind, "shards", len(shards), "took", time.Since(began).Round(time.Millisecond))
	}
	return err
}

// distrust makes queries of an index wait until the node has checked all its shards.
func (k *Keeper) distrust(name string) {
	if !k.isDistrusted[name].Swap(true) {
		k.Log.Warn("an index differs from its function, and is rebuilt: raise its version when you change the function, "+
			"which must depend only on the state", "kind", k.Kind, "index", name)
		lock.Signal(k.markSoon)
	}
}

// Unready returns the number of the node's shards that queries are waiting for.
func (k *Keeper) Unready() int {
	if len(k.Definitions) == 0 {
		return 0
	}
	return len(k.shards(func(s *Shard) bool { return !s.isReady() }))
}
