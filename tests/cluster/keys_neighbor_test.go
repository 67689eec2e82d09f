//go:build linux

package cluster

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/postgres"
)

// keepNeighbor uses another store of the same database until ctx ends. Its name begins like that of the ledgers, and it must lose nothing either.
func (c *campaign) keepNeighbor(ctx context.Context) {
	pool := c.openPool()
	defer pool.Close()
	// It renews its claim so seldom that it would be dead as a node of the ledgers.
	store := postgres.New(pool, postgres.Options{Store: "ledgers@neighbor", Takeover: time.Minute})
	acknowledged, attempted := 0, 0
	for ctx.Err() == nil {
		held, err := store.Hold(ctx, "neighbor")
		if err != nil { // The database may be down for longer than Hold waits.
			continue
		}
		for err == nil && ctx.Err() == nil {
			var value []byte
			if value, err = held.Get(ctx, "count"); err != nil {
				break
			}
			if count, _ := strconv.Atoi(string(value)); count < acknowledged || count > attempted {
				c.Errorf("another store has the value %d, and %d was acknowledged", count, acknowledged)
			}
			attempted++
			if err = held.Set(ctx, saved.Entry{Key: "count", Value: fmt.Append(nil, attempted)}); err == nil {
				acknowledged = attempted
			}
			time.Sleep(20 * time.Millisecond)
		}
		_ = held.Close() // The same process can take it again all the same.
	}
	c.Logf("another store in the same database has acknowledged %d of %d writes", acknowledged, attempted)
	if acknowledged == 0 {
		c.Error("another store in the same database could not write")
	}
}
