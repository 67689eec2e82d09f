package names

import (
	"context"
	"iter"
	"strings"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// This file lets all reconnecting references that find a name in one directory share a watch, so that MaxWatches counts names.

// sharedWatches has the watches of one vat.
type sharedWatches struct {
	mu  sync.Mutex // guards all, and the fields of the watches
	all map[watchKey]*sharedWatch
}

type watchKey struct {
	directory engine.Endpoint
	name      string
	moreTurns uint8
}

// A sharedWatch runs until it fails, or its last user leaves.
type sharedWatch struct {
	key    watchKey
	cancel context.CancelFunc
	users  int

	records []Record // by turn; nil until the directory has answered
	err     error
	changed chan struct{} // closed and replaced by each change of records or err
}

func sharedWatchesOf(v *vat.Vat) *sharedWatches {
	place := kernel.Attached[sharedWatches](v)
	if place.Load() == nil {
		place.CompareAndSwap(nil, &sharedWatches{all: map[watchKey]*sharedWatch{}})
	}
	return place.Load()
}

// join adds a user to a watch, which it starts if necessary. It borrows directory. The caller must call leave.
func (ws *sharedWatches) join(directory ref.Ref, key watchKey) *sharedWatch {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	w := ws.all[key]
	if w == nil || w.err != nil {
		ctx, cancel := context.WithCancel(context.Background())
		w = &sharedWatch{key: key, cancel: cancel, changed: make(chan struct{})}
		ws.all[key] = w
		go ws.run(ctx, w, directoryapi.Directory{Ref: kernel.Copy(directory)})
	}
	w.users++
	return w
}

func (ws *sharedWatches) leave(w *sharedWatch) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if w.users--; w.users > 0 {
		return
	}
	w.cancel()
	if ws.all[w.key] == w {
		delete(ws.all, w.key)
	}
}

// run keeps w up to date. It takes ownership of directory.
func (ws *sharedWatches) run(ctx context.Context, w *sharedWatch, directory directoryapi.Directory) {
	defer directory.Release()
	for records, err := range watchTurns(ctx, directory, w.key.name, w.key.moreTurns) {
		ws.mu.Lock()
		w.records, w.err = records, err
		close(w.changed)
		w.changed = make(chan struct{})
		ws.mu.Unlock()
	}
}

// latest returns the state of w, and a channel that is closed when that changes.
func (ws *sharedWatches) latest(w *sharedWatch) ([]Record, <-chan struct{}, error) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return w.records, w.changed, w.err
}

// watch is like [Watch], for the name and the turn of f.
func (f *finder) watch(ctx context.Context) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		directory := f.currentDirectory()
		key := watchKey{directory: engine.RefIn(directory).Endpoint(), name: f.name}
		if f.balancer != nil {
			key.moreTurns = balancedOver - 1
		}
		ws := sharedWatchesOf(f.vat)
		w := ws.join(directory.Ref, key)
		defer ws.leave(w)
		directory.Release()
		var last Record
		for {
			records, changed, err := ws.latest(w)
			if err != nil {
				yield(Record{}, err)
				return
			}
			if len(records) > 0 {
				now := records[int(f.turn)%len(records)]
				if now != last && !yield(now, nil) {
					return
				}
				last = now
			}
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	}
}

// isBeyondMaxWatches reports whether err is a directory's refusal of a watch by MaxWatches.
func isBeyondMaxWatches(err error) bool {
	return exc.IsType(err, exc.Overloaded) && strings.Contains(err.Error(), "MaxWatches")
}

// refuseCalls fails all calls with why until the directory has room for a watch. Without one, they would stay at a host that the
// name has left.
func (f *finder) refuseCalls(ctx context.Context, why error) {
	f.relay.Connect(ref.Broken(fault.ErrorOf(fault.Unsent(why))))
	defer func() { f.relay.Hold().Release() }()
	for isBeyondMaxWatches(why) {
		select {
		case <-time.After(longestPause):
		case <-ctx.Done():
			return
		}
		for _, why = range f.watch(ctx) {
			break
		}
	}
}
