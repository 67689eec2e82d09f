package memdb

import (
	"context"
	"errors"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/node/health"
	"github.com/vatwork/vatwork/saved/database"
)

// storeHeld is the store of saved references, while a node holds it.
type storeHeld struct {
	*held
	session *session
}

// Hold implements database.SharedDatabase.
func (c *Client) Hold(ctx context.Context, node string) (database.Held, error) {
	err := retry(ctx, storeTakeover, func() error { return c.exec(ctx, timeout, func() error { return nil }) })
	if err != nil {
		return nil, err
	}
	store, own := &c.server.store, &session{node: node}
	for watching := time.Now(); ; {
		sent, since := time.Now(), watching
		epoch, err := send(ctx, c, statement[uint64]{timeout: timeout, run: func() (uint64, error) {
			if h := store.holder; h != nil && h.node != node && min(time.Since(h.renewed), time.Since(since)) <= storeTakeover {
				return 0, nil
			}
			own.renewed = time.Now()
			return store.take(own, 1), nil
		}})
		health.SetStandby(ctx, err == nil && epoch == 0)
		if err != nil {
			watching = time.Now() // The holder may not have reached the database either.
		} else if epoch != 0 {
			h := &storeHeld{c.newHeld(store, epoch, &lease{takeover: storeTakeover}), own}
			h.lease.extend(sent)
			go h.keepRenewing()
			return h, nil
		}
		if !clock.Sleep(ctx, storeTakeover/20) {
			return nil, errors.Join(context.Cause(ctx), err)
		}
	}
}

// exec sends a statement that has no result, and writes no entries.
func (c *Client) exec(ctx context.Context, limit time.Duration, run func() error) error {
	_, err := send(ctx, c, statement[any]{timeout: limit, run: func() (any, error) { return nil, run() }})
	return err
}

func (h *storeHeld) keepRenewing() {
	defer h.lose()
	for clock.Sleep(h.lost, storeTakeover/5) {
		sent := time.Now()
		err := h.client.exec(h.lost, storeTakeover/5, func() error {
			if h.table.epoch != h.epoch {
				return errLost
			}
			h.session.renewed = time.Now()
			return nil
		})
		if err == nil {
			h.lease.extend(sent)
		} else if errors.Is(err, errLost) || h.Err() != nil {
			return
		}
	}
}

// Close lets the next node take over at once.
func (h *storeHeld) Close() error {
	h.lose()
	return h.client.exec(context.Background(), timeout, func() error {
		if h.table.epoch == h.epoch {
			h.table.holder = nil
		}
		return nil
	})
}
