package flood

import (
	"io"
	"log/slog"
	"testing"

	"go.uber.org/goleak"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.NewTextHandler(io.Discard, nil)))
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(longtests.Collector))
}

// must panics on an error that no test expects.
func must[T any](v T, err error) T {
	check(err)
	return v
}

var check = fixture.PanicIf
