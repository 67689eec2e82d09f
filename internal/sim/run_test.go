package sim

import (
	"testing"
	"testing/synctest"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
)

// Files are synced unless IsSimulated, so it must be false for all other code, even while a simulation runs.
func TestOnlyTheBubbleIsSimulated(t *testing.T) {
	ask, outside := make(chan struct{}), make(chan bool)
	go func() {
		<-ask
		outside <- machine.IsSimulated()
	}()
	Run(t, 1, func(t *testing.T, _ *World) {
		close(ask)
		if inside, outside := machine.IsSimulated(), <-outside; !inside || outside {
			t.Errorf("IsSimulated() = %v inside and %v outside, want true and false", inside, outside)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		if machine.IsSimulated() {
			t.Error("IsSimulated() = true in a plain bubble")
		}
	})
}
