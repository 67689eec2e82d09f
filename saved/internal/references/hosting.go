package references

import (
	"context"
	"errors"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/base/syncutil"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/link"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// publish publishes the store. While a shared store changes its host, two nodes may have the name. Clients then move to the node that has
// the entries.
func (s *Store) publish(ctx context.Context) error {
	var shared []vatwork.PublishOption
	if s.Shared != nil {
		shared = append(shared, vatwork.InGroup())
	}
	links := storeapi.NewLinks(linksServer{s})
	defer links.Release()
	err := vatwork.Publish(ctx, s.Node, s.name(), storeapi.NewStore(storeServer{s}), shared...)
	if err == nil {
		err = vatwork.Publish(ctx, s.Node, storeapi.LinksName(s.name()), links, shared...)
	}
	if err == nil {
		err = vatwork.Publish(ctx, s.Node, storeapi.AnyLinksName, links, vatwork.InGroup())
	}
	return err
}

// withdraw makes other vats look for the store's next node.
func (s *Store) withdraw() {
	for _, name := range []string{storeapi.AnyLinksName, storeapi.LinksName(s.name()), s.name()} {
		_ = s.Node.Withdraw(context.Background(), name) // The names of a node end with it.
	}
}

// announceClose lets findStore tell this store from one that the cluster has never had, for as long as the node runs.
func (s *Store) announceClose() {
	sign := ref.New(nil, nil)
	defer sign.Release()
	_ = vatwork.Publish(context.Background(), s.Node, storeapi.ClosedName(s.name()), sign, vatwork.InGroup()) // The node may have closed.
}

// retractClose undoes an earlier announceClose of this node, if there was one.
func (s *Store) retractClose() {
	ctx, cancel := context.WithCancel(context.Background())
	cancel() // Otherwise Withdraw would ask other members about a name that it doesn't know.
	_ = s.Node.Withdraw(ctx, storeapi.ClosedName(s.name()))
}

// keepHolding takes the shared database again whenever it was lost, until ctx ends.
func (s *Store) keepHolding(ctx context.Context) {
	for ctx.Err() == nil {
		l := s.database()
		select {
		case <-ctx.Done():
			return
		case <-l.Taken():
		}
		s.Logger.Warn("saved references are left to other nodes, because this one did not reach their database in time")
		l.Lose()
		if err := s.Node.Withdraw(ctx, s.name()); err != nil && ctx.Err() == nil {
			s.Logger.Error("cannot withdraw the name of the saved references", "err", err)
		}
		_ = s.leave(l, lease.ErrElsewhere) // The database is lost already, so an error says nothing new.
		s.retryAndLog(ctx, "cannot take the saved references again", func() error {
			held, err := s.Shared.Hold(ctx, string(s.Node.Vat().ID()))
			if err != nil {
				return err
			}
			s.revoking.Lock()
			s.beginLease(held)
			s.revoking.Unlock()
			return nil
		})
		s.retryAndLog(ctx, "cannot publish the saved references again", func() error { return s.publish(ctx) })
		s.callOnHost()
	}
}

// awaitTasks waits for the tasks of a closing store. OnHost can outlast the lease, and must not delay the next node's takeover then.
func (s *Store) awaitTasks() {
	done := make(chan struct{})
	go func() {
		defer close(done)
		s.tasks.Wait()
	}()
	select {
	case <-done:
	case <-s.database().Taken():
		s.inUse.endLinks(link.ErrClosed)
		s.withdraw()
		<-done
	}
}

// callOnHost calls Options.OnHost for the time in which this node has the entries.
func (s *Store) callOnHost() {
	if s.OnHost == nil {
		return
	}
	l := s.database()
	s.tasks.Go(func() {
		ctx, end := lease.Bind(s.running, l.Lost)
		defer end(vat.ErrReturned)
		defer syncutil.LogPanic(s.Logger, "Options.OnHost")
		s.OnHost(ctx)
	})
}

// retryAndLog calls f until it succeeds, or ctx ends.
func (s *Store) retryAndLog(ctx context.Context, failure string, f func() error) {
	last := ""
	pauses := clock.Backoff{First: 100 * time.Millisecond, Max: 2 * time.Second}
	for ctx.Err() == nil {
		err := f()
		if err == nil || ctx.Err() != nil {
			return
		}
		if text := err.Error(); text != last {
			last = text
			s.Logger.Error(failure, "err", err)
		}
		pauses.Sleep(ctx)
	}
}

// leave shuts down all objects, and gives up the entries. Calls on the references fail with why.
func (s *Store) leave(l *lease.Lease, why error) error {
	l.Finish()
	s.withdraw()
	s.inUse.endAll(why)
	s.inUse.endLinks(why) // The next host can't revoke calls that wait at an object by key.
	ctx, cancel := context.WithTimeout(context.Background(), lease.Patience)
	defer cancel()
	hasCanceled, err := l.GiveUp(ctx, s.Logger, func() bool {
		s.inUse.endWhere(why, func(*access) bool { return true })
		ctx, cancel := context.WithTimeout(ctx, lease.ReturnTime)
		defer cancel()
		return awaitCanceled(ctx, s.inUse.endedRelays(s.inUse.endedWhere(func(link.Digest, lineage) bool { return true }))) == nil
	})
	if hasCanceled {
		return errors.Join(lease.ErrCanceled, err)
	}
	return err
}
