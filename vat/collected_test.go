package vat_test

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

func TestCollectedWarningsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		v := startVat(t, transport.NewMemory(), "host", vat.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		for i := range 101 {
			if i == 100 {
				time.Sleep(time.Minute)
			}
			x, _ := vat.Spawn[greeting.Greeter](v, greeting.GreeterMethods, func() greeting.GreeterServer { return colleague{} }, vat.Named(fmt.Sprint("x", i)))
			v.Collected(fmt.Sprint("object/x", i))
			x.Release()
			synctest.Wait()
		}
		if text := log.String(); strings.Count(text, "\n") != 21 || !strings.HasSuffix(text, `"earlier ones not logged"=80`+"\n") {
			t.Errorf("the log is %q, want 20 warnings, and one that counts 80 more", text)
		}
	})
}
