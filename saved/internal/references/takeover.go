package references

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/lifecycle/stop"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/names"
)

// A store can cancel only the calls that it has forwarded itself. If its previous node has gone silent, that node's calls, such as
// subscriptions, run on at each object's node until their session ends, which can be later than the takeover. So revocations wait
// for the takeover to settle.

func init() { stop.Declare(stop.Background, storeapi.HostMethods(nil, nil), "settleTakeover") }

// settleTakeover returns when each node with durable objects has checked its sessions with the store's previous nodes. It skips those
// that are unreachable or of an earlier release, which would otherwise block the revocation of all references.
func (s *Store) settleTakeover(ctx context.Context) {
	directory := s.Node.Directory()
	defer directory.Release()
	records, err := names.List(ctx, directory)
	if err != nil {
		return // This node is closing, or has lost the store.
	}
	name := storeapi.LinksName(s.name())
	var previous []transport.VatID // Their own calls end with their lease.
	for _, r := range records {
		if r.Name == name && r.Holder != s.Node.Vat().ID() {
			previous = append(previous, r.Holder)
		}
	}
	var asking sync.WaitGroup
	for _, r := range records {
		if r.State != names.Live || r.Name != storeapi.HostName(string(r.Holder)) || slices.Contains(previous, r.Holder) {
			continue
		}
		asking.Go(func() {
			if host, err := vatwork.Lookup[storeapi.Host](ctx, s.Node, r.Name); err == nil {
				defer host.Release()
				_ = host.SettleTakeover(ctx, name)
			}
		})
	}
	asking.Wait()
}

// startSettling settles the takeover of the lease l in the background.
func (s *Store) startSettling(l *lease.Lease) {
	settled := *s.settled.Load()
	s.tasks.Go(func() {
		ctx, end := lease.Bind(s.running, l.Lost)
		defer end(nil)
		if s.settleTakeover(ctx); ctx.Err() == nil {
			close(settled)
		}
	})
}

// awaitSettled waits until no calls of the store's previous nodes can run.
func (s *Store) awaitSettled(ctx context.Context) error {
	if s.Shared == nil {
		return nil
	}
	l, settled := s.database(), *s.settled.Load()
	select {
	case <-settled: // even if ctx is done
		return nil
	default:
	}
	select {
	case <-settled:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-s.running.Done():
		return errClosed
	case <-l.Lost.Done():
		return lease.ErrElsewhere
	case <-time.After(lease.Patience):
		return exception.Disconnected("new calls are refused, but not all nodes have confirmed that those through the store's previous node are canceled")
	}
}
