package route

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/internal/capability/follow"
	"github.com/vatwork/vatwork/internal/osutil/clock"
	"github.com/vatwork/vatwork/vat"
)

// QueryIndex is an indexapi.Fetch. Any node that serves the kind can answer, so it tries one after the other until ctx is
// done.
func (k *Kind) QueryIndex(ctx context.Context, request storeapi.IndexRequest) (storeapi.IndexPage, error) {
	timeouts, began := clock.Backoff{First: 2 * time.Second, Max: time.Hour}, time.Now()
	timeout := timeouts.Next()
	for pauses, isFirst := pauses, true; ; isFirst = false {
		sent := time.Now()
		page, err := k.queryOnce(ctx, request, timeout, isFirst)
		if final, isFinal := errors.AsType[*follow.Final](err); isFinal {
			return page, final.Err
		}
		switch {
		case err == nil, k.ctx.Err() != nil:
			return page, err
		case k.expectsNoHost.Load():
			return page, errLastHost
		case time.Since(sent) >= timeout: // The node may be dead, or the database slow.
			timeout = timeouts.Next()
		}
		if time.Since(began) > complainAfter {
			k.complain(err)
		}
		if !pauses.Sleep(ctx) {
			return page, fmt.Errorf("no node has answered (%v): %w", err, context.Cause(ctx))
		}
	}
}

// queryOnce asks one node. If retries are useless, the error is a *follow.Final.
func (k *Kind) queryOnce(ctx context.Context, request storeapi.IndexRequest, timeout time.Duration, prefersOwn bool) (page storeapi.IndexPage, err error) {
	// A query sees the calling method's writes. It fails if they fail, or are held until the method returns.
	if err := capability.PassGate(ctx); err != nil {
		return page, &follow.Final{Err: err}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	slot, node := rand.N(storeapi.Slots), string(k.vat.ID())
	if !prefersOwn || !slices.Contains(k.owners.last().nodes, node) {
		if node, err = k.owner(ctx, slot); err != nil {
			return page, err
		}
	}
	host, err := k.find(ctx, storeapi.HostName(node))
	if err == nil {
		defer host.Release()
		page, err = host.QueryIndex(ctx, request)
		switch {
		case err == nil:
			return page, nil
		case exc.IsType(err, exc.Unimplemented):
			err = errors.New("some shards belong to a node of a release without indexes")
		case isRefusal(ctx, err), errors.Is(err, vat.ErrClosed):
			err = &follow.Final{Err: err}
		}
	}
	k.owners.doubt(slot, node)
	return page, err
}
