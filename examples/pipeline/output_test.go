package main

import (
	"context"
	"fmt"
)

func Example() {
	if err := runAll(context.Background()); err != nil {
		fmt.Println(err)
	}
	// Output:
	// alice: sends the chain
	// bob:   foo returns a promise
	// bob:   resolves it to carol's actor
	// carol: bar("first")
	// carol: creek("water")
	// alice: gets "water of first #1"
}
