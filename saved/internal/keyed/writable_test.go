package keyed

import (
	"log/slog"
	"os"
	"testing"

	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/lease"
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
