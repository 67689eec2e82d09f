// Consumer is a node that serves nothing. For each cursor on its standard input, it prints the next event of the kind
// room, or the error. Tests build it with an earlier release.
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/saved"
)

func main() {
	ctx := context.Background()
	node, err := vatwork.Start(ctx, vatwork.Config{Name: "consumer", Data: os.Args[1]})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	for cursors := bufio.NewScanner(os.Stdin); cursors.Scan(); {
		for event, err := range saved.Follow(ctx, node, "room", cursors.Text()) {
			fmt.Printf("%s %v\n", event.Data, err)
			break
		}
	}
}
