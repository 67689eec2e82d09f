package saved

import (
	"context"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/diskkey"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/archive"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/home"
	"github.com/vatwork/vatwork/saved/internal/keyed"
	"github.com/vatwork/vatwork/saved/internal/rivals"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/vat/ref"
)

// This file has the steps of Serve that make sure that its store is the only one of its kinds.

// openStore chooses the store and its guard, and completes c for them. The archive may be nil.
func (s *Service) openStore(ctx context.Context, c *keyed.Config, w *rivals.Watch) (store database.Archive, err error) {
	shared := &rivals.Shared{Watch: w}
	if c.Database != nil {
		store, _ = c.Database.(database.Archive)
		s.guard, err = shared, home.RefuseIfUsed(ctx, s.node, w.Kinds)
	} else if s.file, err = home.Open(ctx, w); err == nil {
		s.guard, store = s.file, archive.Files{Objects: s.file}
		c.Database, c.IsCutOff = &home.SoleOwner{Database: s.file}, nil
	}
	c.CheckData = func(ctx context.Context, member database.Membership) error {
		if err := checkComplete(ctx, store, member, w.Kinds); err != nil || s.file != nil {
			return err
		}
		return shared.CheckFirst(ctx, member)
	}
	return store, err
}

// checkComplete refuses kinds whose import or removal is unfinished.
func checkComplete(ctx context.Context, store database.Archive, member database.Membership, kinds []string) error {
	if store == nil {
		return nil
	}
	if pager, ok := member.(storage.Pager); ok {
		return archive.CheckComplete(ctx, pager.Paged(diskkey.Incomplete), kinds)
	}
	return archive.CheckComplete(ctx, store, kinds)
}

// publish publishes the service for callers, under the names of the node and of each kind, and starts its guard.
func (s *Service) publish(ctx context.Context, w *rivals.Watch) error {
	if shared, ok := s.guard.(*rivals.Shared); ok {
		shared.Roster = s.service.Roster()
		if err := home.MarkShared(s.node, w.Kinds); err != nil {
			return err
		}
	}
	host := ref.New(rivals.RivalMethods(storeapi.HostMethods(nil, s.service), s.guard), s.service)
	defer host.Release()
	if err := vatwork.Publish(ctx, s.node, storeapi.HostName(string(s.node.Vat().ID())), host); err != nil {
		return err
	}
	if err := s.guard.Publish(ctx); err != nil {
		return err
	}
	guarding, cancel := context.WithCancel(s.running)
	ended := make(chan struct{})
	s.stopGuard = func() {
		cancel()
		<-ended
	}
	go func() {
		hasYielded := w.Run(guarding, s.guard)
		close(ended)
		if hasYielded {
			_ = s.Close() // The program's Close returns the same error.
		}
	}()
	return nil
}
