package saved_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/saved"
)

// A chatRoom keeps its recipe in memory.
type chatRoom struct{ chat.Recipe }

func openChatRoom(_ context.Context, r chat.Recipe) (chat.RoomServer, error) {
	return &chatRoom{r}, nil
}

// Say returns after the line is on disk.
func (x *chatRoom) Say(ctx context.Context, text string) (number uint32, err error) {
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

func (x *chatRoom) Read(context.Context) (title string, lines []string, err error) {
	return x.Title, x.Lines, nil
}

// startIn starts a node with its data in a subdirectory of folder.
func startIn(ctx context.Context, folder, name string) *vatwork.Node {
	node, err := vatwork.Start(ctx, vatwork.Config{Name: name, Data: filepath.Join(folder, name), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		log.Fatal(err)
	}
	return node
}

// serveChat starts a node with a store of chat rooms.
func serveChat(ctx context.Context, folder string) (rooms *saved.PlainKind[chat.Recipe], stop func() error) {
	node := startIn(ctx, folder, "chat")
	rooms = saved.KindOf("room", chat.RoomMethods, openChatRoom)
	store, err := saved.Open(ctx, node, saved.Options{}, rooms)
	if err != nil {
		log.Fatal(err)
	}
	return rooms, func() error { return errors.Join(node.Close(), store.Close()) }
}

// A chat room and its URI survive a restart of their server.
func ExampleOpen() {
	ctx := context.Background()
	folder, err := os.MkdirTemp("", "vw")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(folder)
	rooms, stop := serveChat(ctx, folder)
	uri, err := rooms.Save(ctx, chat.Recipe{Title: "plans"}, saved.Label("plans"))
	if err != nil {
		log.Fatal(err)
	}

	guest := startIn(ctx, folder, "guest")
	defer guest.Close()
	fmt.Println(saved.Live[chat.Room](guest, uri).Say(ctx, "Hello!"))

	if err := stop(); err != nil {
		log.Fatal(err)
	}
	_, stop = serveChat(ctx, folder)
	defer stop()
	fmt.Println(saved.Live[chat.Room](guest, uri).Read(ctx))
	// Output:
	// 1 <nil>
	// plans [Hello!] <nil>
}
