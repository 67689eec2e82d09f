package keyed

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/lease"
	"github.com/vatwork/vatwork/saved/internal/placement"
)

type heldUnless struct {
	database.Held
	lost error
}

func (h heldUnless) Err() error { return h.lost }

// A write that times out, as behind a table lock, loses its shard. A probe would then lose that of bystanders.
func TestNoProbeAfterLostShard(t *testing.T) {
	for lost, want := range map[error]int{nil: 1, lease.ErrElsewhere: 0} {
		s := &Service{repeatLog: slog.New(slog.DiscardHandler)}
		s.writability.failed = make(chan struct{}, 1)
		x := &slot{Lease: lease.New(heldUnless{lost: lost}, nil), service: s}
		x.noteFailedWrite(100, os.ErrDeadlineExceeded)
		if got := len(s.writability.failed); got != want {
			t.Errorf("with the lease's error %v, %d probes are due, want %d", lost, got, want)
		}
	}
}

// A node that has lost its shards can't test the database, so it must not report a recovery.
func TestNoRecoveryWithoutShards(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		s := &Service{slots: &placement.Manager[*slot]{}}
		s.Log = slog.New(slog.NewTextHandler(&log, nil))
		s.writability.failed = make(chan struct{}, 1)
		s.writability.failed <- struct{}{}
		s.writability.cause.Store(&os.ErrPermission)
		if err := s.databaseError(); err == nil || !strings.HasSuffix(err.Error(), "writes: permission denied") {
			t.Errorf("databaseError() = %v, want the probe's error", err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		s.watchWrites(ctx)
		if got := log.String(); strings.Contains(got, "again") || !strings.Contains(got, "no shards") {
			t.Errorf("the log has %q", got)
		}
	})
}
