// Command saved serves chat rooms that survive a restart. It prints the URI of a new room, or serves the
// existing rooms.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os/signal"
	"slices"
	"syscall"

	"capnproto.org/go/capnp/v3/schemas"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/saved"
)

// A room keeps its recipe in memory.
type room struct{ chat.Recipe }

func openRoom(_ context.Context, r chat.Recipe) (chat.RoomServer, error) { return &room{r}, nil }

// Say returns after the line is on disk.
func (x *room) Say(ctx context.Context, text string) (number uint32, err error) {
	if len(text) > 1000 { // Keep the state below saved.MaxRecipeBytes.
		return 0, fmt.Errorf("a line of %d bytes: at most 1000 are allowed", len(text))
	}
	lines := append(slices.Clone(x.Lines), text)
	next := chat.Recipe{Title: x.Title, Said: x.Said + 1, Lines: lines[max(0, len(lines)-100):]}
	if err := saved.SetRecipe(ctx, next); err != nil {
		return 0, err
	}
	x.Recipe = next
	return x.Said, nil
}

func (x *room) Read(context.Context) (title string, lines []string, err error) {
	return x.Title, x.Lines, nil
}

func main() {
	title := flag.String("new", "", "make a room with this title, and print its URI")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	// Canceled means that the signal came before Run. That is no failure.
	if err := serve(ctx, *title); err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

func serve(ctx context.Context, title string) error {
	node, err := vatwork.Start(ctx, vatwork.Config{
		Name: "chat", Data: "data/chat",
		Schemas: []func(*schemas.Registry){chat.RegisterSchema}, // for vatnode call
	})
	if err != nil {
		return err
	}
	rooms := saved.KindOf("room", chat.RoomMethods, openRoom)
	store, err := saved.Open(ctx, node, saved.Options{}, rooms)
	if err != nil {
		return errors.Join(err, node.Close())
	}
	if title != "" {
		uri, err := rooms.Save(ctx, chat.Recipe{Title: title}, saved.Label(title))
		if err != nil {
			return errors.Join(err, node.Close(), store.Close())
		}
		fmt.Println(uri)
	}
	return errors.Join(node.Run(ctx), store.Close())
}
