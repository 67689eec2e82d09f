package main

import (
	"context"
	"fmt"
	"log"
	"log/slog"
	"os"
	"testing"

	"go.uber.org/goleak"

	"github.com/vatwork/vatwork"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func Example() {
	data, err := os.MkdirTemp("", "depot")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(data)
	ctx, stop := context.WithCancel(context.Background())
	node, err := vatwork.Start(ctx, vatwork.Config{Name: "depot", Data: data, Listen: "127.0.0.1:0", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Fatal(err)
	}
	stop()
	fmt.Println(serve(ctx, node))
	// Output:
	// depot closes with 3 crates
	// <nil>
}
