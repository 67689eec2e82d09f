// Remover is the program of TestHostsKeepGrants. It uses only API that 7a80b8e has, and takes the flags of examples/rooms.
package main

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"log"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	_ "github.com/lib/pq"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/rooms/roomapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/postgres"
)

type room struct {
	roomapi.RoomServer
	node *vatwork.Node
}

// Say removes the room, restores a link, or else writes.
func (r room) Say(ctx context.Context, text string) (uint32, string, error) {
	switch {
	case text == "remove":
		return 0, "", saved.Remove(ctx)
	case strings.HasPrefix(text, saved.Scheme):
		_, err := saved.Restore[roomapi.Room](ctx, r.node, text)
		return 0, "", err
	}
	return 0, "", saved.Set(ctx, saved.Entry{Key: text, Value: []byte(text)})
}

func main() {
	name, folder, database := flag.String("serve", "", "the node's name"), flag.String("folder", "", ""), flag.String("database", "", "")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	node, err := vatwork.Start(ctx, vatwork.Config{Name: *name, Data: filepath.Join(*folder, *name)})
	check(err)
	pool, err := sql.Open("postgres", *database)
	check(err)
	service, err := saved.Serve(ctx, node, saved.ServeOptions{Shared: postgres.New(pool, postgres.Options{Store: "rooms"})},
		saved.KindOf("room", roomapi.RoomMethods, func(context.Context, roomapi.Recipe) (roomapi.RoomServer, error) { return room{node: node}, nil }))
	check(err)
	<-ctx.Done()
	check(errors.Join(node.Close(), service.Close()))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
