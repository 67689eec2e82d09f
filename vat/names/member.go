package names

import (
	"context"

	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/fault"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// errClosing is the answer of a node that closes. By then it has released its names, and an answer without them would
// tell other nodes that they were withdrawn.
var errClosing = fault.ErrorOf(rpc.Closing("the node is closing"))

// checkMember returns an error unless the vat is a member. A new member may call before the cluster has reported it here.
func (r *Registry) checkMember(ctx context.Context, id transport.VatID) error {
	if r.isMember(id) {
		return nil
	}
	if r.catchUp(ctx); r.isMember(id) {
		return nil
	}
	return failed("node %s knows no member %s of this cluster", r.cfg.Name, id.Short())
}

func (r *Registry) isMember(id transport.VatID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.table.others[id]
	if x == nil || !x.isAlive() {
		return false
	}
	x.assumeDirectory() // since it calls ours
	return true
}

// Has implements memberapi.MembersServer.
func (s *directoryServer) Has(_ context.Context, id string) (bool, error) {
	select {
	case <-s.registry.ready:
		has := kernel.Of(s.registry.vat).HasMember
		return has != nil && has(id), nil
	default:
		return false, fault.ErrorOf(rpc.Disconnect("the node is starting"))
	}
}

// Claim implements directoryapi.PeerServer.
func (s *directoryServer) Claim(_ context.Context, name string, stamp uint64, shared bool) (free bool, reason string, err error) {
	claim := Record{Name: name, Stamp: stamp}
	if shared {
		claim.Role = Active
	}
	r := s.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	free, reason = r.table.answerClaim(s.peer, claim)
	return free, reason, nil
}

// Tell implements directoryapi.PeerServer.
func (s *directoryServer) Tell(_ context.Context, says directoryapi.News, answer bool) (own directoryapi.News, err error) {
	r := s.registry
	if err := r.hear(s.peer, says); err != nil || !answer {
		return own, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.ctx.Err() != nil {
		return own, errClosing
	}
	return r.withStores(r.table.news(nil, true)), nil
}

// Get implements directoryapi.PeerServer.
func (s *directoryServer) Get(ctx context.Context, name string, live bool) (held bool, object, host ref.Ref, err error) {
	if s.own.Find != nil && !s.registry.isMember(s.peer) { // An outsider gets nothing here that Lookup refuses.
		own, err := s.own.Find(ctx, name)
		if own.Release(); err != nil {
			return false, object, host, err
		}
	}
	q := query{name: name, isLive: live, client: s.peer}
	s.registry.mu.Lock()
	o, err := s.registry.offerLocked(q)
	s.registry.mu.Unlock()
	if use := vat.Metadata(ctx)[lastResort]; err != nil && use != "" {
		q.hasToken = use == forTokenCalls
		o, err = s.registry.offerAsLastResort(q)
	}
	return o.cap.IsValid(), vat.Give(ctx, o.cap), vat.Give(ctx, o.host), err
}
