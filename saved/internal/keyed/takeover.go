package keyed

import (
	"context"
	"slices"
	"sync"

	"github.com/vatwork/vatwork/internal/lifecycle/parts"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
)

// SettleTakeover implements storeapi.HostServer.
func (s *Service) SettleTakeover(ctx context.Context, name string) error {
	vat.Go(ctx)
	if err := s.admitCaller(ctx); err != nil {
		return err
	}
	directory := s.Node.Directory()
	defer directory.Release()
	records, err := names.List(ctx, directory)
	if err != nil {
		return err
	}
	previous := s.Failed() // A failed member is no longer listed in its groups, but its session can still be open.
	for _, r := range records {
		if r.Name == name {
			previous = append(previous, string(r.Holder))
		}
	}
	var probing sync.WaitGroup
	for _, session := range s.vat.Sessions() {
		if !session.IsOpen || session.Peer == vat.Caller(ctx).ID || !slices.Contains(previous, string(session.Peer)) {
			continue
		}
		s.vat.Suspect(session.Peer, "another node has taken over the saved references")
		answer := s.vat.Bootstrap(ctx, session.Peer)
		probing.Go(func() {
			defer answer.Release()
			_ = answer.Resolve(ctx) // It resolves when the peer answers, or the session ends.
		})
	}
	probing.Wait()
	parts.Of(s.vat).AwaitTurns()
	return context.Cause(ctx)
}
