package api

import (
	"log/slog"
	"testing"

	"go.uber.org/goleak"

	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // objects panic on purpose
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(longtests.Collector))
}
