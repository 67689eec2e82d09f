package main

import (
	"bytes"
	"context"
	"testing"

	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/vat"
)

type mirror struct{ wire.EchoServer }

func (mirror) Echo(_ context.Context, data []byte) ([]byte, error) { return data, nil }

// TestCallerOwnsLargeResults keeps results that may have taken over their messages' memory, while later calls reuse what they can.
func TestCallerOwnsLargeResults(t *testing.T) {
	host := startPlain(t, "host", vat.Config{Offer: wire.NewEcho(mirror{})})
	echo := vat.Bootstrap[wire.Echo](t.Context(), startPlain(t, "client", vat.Config{}), host.ID(), host.Addrs()...)
	defer echo.Release()
	// Just below 1 MiB, the memory is from the pool. Just above, it is allocated to fit.
	data := func(i int) []byte { return bytes.Repeat([]byte{byte(i)}, 1<<20-1000+i/6*2000) }
	var results [][]byte
	for i := range 12 {
		got, err := echo.Echo(t.Context(), data(i))
		if err != nil {
			t.Fatal(err)
		}
		results = append(results, got)
	}
	for i, got := range results {
		if !bytes.Equal(got, data(i)) {
			t.Errorf("result %d has changed", i)
		}
	}
}
