package keyed

import (
	"context"
	"sync"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
)

// Only stores of 40003adb ask this. Delete the file with the support for them.

func init() {
	capability.DeclareClass(stop.Background, storeapi.HostMethods(nil, nil), "settleTakeover")
}

// SettleTakeover implements storeapi.HostServer. It reports whether the calls from a reference store's old node have ended here.
func (s *Service) SettleTakeover(ctx context.Context, name string) (isSettled bool, _ error) {
	vat.Go(ctx)
	if err := s.admitCaller(ctx); err != nil {
		return false, err
	}
	directory := s.Node.Directory()
	defer directory.Release()
	records, err := names.List(ctx, directory)
	if err != nil {
		return false, err
	}
	previous := map[transport.VatID]names.State{}
	for _, node := range s.Failed() { // Its names may be forgotten while its session is still open.
		previous[transport.VatID(node)] = names.Gone
	}
	for _, r := range records {
		if r.Name == name && r.Holder != vat.Caller(ctx).ID {
			previous[r.Holder] = r.State // A node that has lost its lease cancels its calls, and then withdraws the name.
		}
	}
	isSettled = previous[s.vat.ID()] != names.Live
	var probing sync.WaitGroup
	for _, session := range s.vat.Sessions() {
		state, ok := previous[session.Peer]
		if !ok || !session.IsOpen {
			continue
		}
		isSettled = isSettled && state != names.Live
		s.vat.Suspect(session.Peer, "another node has taken over the saved references")
		answer := s.vat.Bootstrap(ctx, session.Peer)
		probing.Go(func() {
			defer answer.Release()
			_ = answer.Resolve(ctx) // It resolves when the peer answers, or the session ends.
		})
	}
	probing.Wait()
	kernel.Of(s.vat).AwaitTurns()
	return isSettled, context.Cause(ctx)
}
