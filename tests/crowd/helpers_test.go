package crowd

import (
	"context"
	"os"
	"os/exec"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
)

var check = fixture.Check

func needNodeJS(t *testing.T) {
	t.Helper()
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("needs Node.js")
	}
	if _, err := os.Stat("../../web/client/node_modules"); err != nil {
		t.Skip(`needs packages of npm: run "npm ci" in web/client`)
	}
}

// insist repeats one of the test's own steps, which must not depend on vat.Retry.
func insist(ctx context.Context, f func() error) error {
	for {
		err := f()
		isTransient := exc.IsType(err, exc.Disconnected) || exc.IsType(err, exc.Overloaded)
		if !isTransient || !clock.Sleep(ctx, 100*time.Millisecond) {
			return err
		}
	}
}
