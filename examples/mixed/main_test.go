package main

import (
	"context"
	"fmt"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func Example_twoParty() {
	fmt.Println(twoParty(context.Background()))
	// Output:
	// Hello, peer, this is the vat.
	// Hello, vat, this is the peer.
	// <nil>
}

func Example_bothGenerators() {
	fmt.Println(bothGenerators(context.Background()))
	// Output:
	// coffee: 30
	// tea on sale: 10
	// coffee again: 30
	// <nil>
}

func Example_plainActors() {
	fmt.Println(plainActors(context.Background()))
	// Unordered output:
	// Hello, Alice! Meet Bob.
	// Hello, Bob! Meet Alice.
	// <nil>
}
