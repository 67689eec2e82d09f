package vat_test

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler)) // objects panic on purpose
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction(longtests.Collector))
}

// startVat starts a vat in a synctest bubble. When the test ends, it checks that the vat's tables are empty, and closes it.
func startVat(t *testing.T, memory *transport.Memory, name string, cfg vat.Config) *vat.Vat {
	t.Helper()
	network, err := memory.Vat(name, transport.Config{Name: name})
	if err != nil {
		t.Fatal(err)
	}
	cfg.Network, cfg.Directory = network, memory
	v, err := vat.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		synctest.Wait()
		if !v.Tables().Empty() {
			t.Errorf("%s holds %+v in the end", name, v.Tables())
		}
		if err := kernel.Of(v).Abort(); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Second) // protoactor counts dead letters by the clock
	})
	return v
}
