package suite

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/bench/systems"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/saved"
)

// heldShare is the number of saved references for each held one.
const heldShare = 100

// setUpSaved saves Config.Many references, measures the memory that they take, and adds saves, restores and starts.
func setUpSaved(ctx context.Context, s *benchRun) {
	folder := s.folder()
	host := s.node(ctx, "host")
	client := s.node(ctx, "client", host.Member().GossipAddr())
	n := s.cfg.Many
	s.report("saving %d references", n)
	full, other := filepath.Join(folder, "full.db"), filepath.Join(folder, "other.db")
	uris := fillStore(ctx, host, full, n)
	fillStore(ctx, host, other, n) // Not a copy of full: it would have the same name, and replace full.

	rooms := roomKind(0)
	s.addGrowth("a saved reference", n, func() { keep(s, must(openStore(ctx, host, full, rooms))) })
	held := make([]chat.Room, max(n/heldShare, 1))
	s.addGrowth("a held idle object", len(held), func() {
		for i := range held {
			held[i] = must(saved.Restore[chat.Room](ctx, host, uris[i]))
		}
	})
	for _, r := range held {
		r.Release()
	}

	s.addOwn(fmt.Sprintf("a save, %d references", n), "none", func(ctx context.Context) error {
		_, err := rooms.Save(ctx, plans)
		return err
	}, 1, 64)
	s.addOwn(fmt.Sprintf("a restore, %d references", n), "tcp", func(ctx context.Context) error {
		r, err := saved.Restore[chat.Room](ctx, client, uris[rand.IntN(n)])
		r.Release()
		return err
	}, 1, 64)
	s.addOwn(fmt.Sprintf("a start, %d references", n), "none", func(ctx context.Context) error {
		store, err := openStore(ctx, host, other, roomKind(0))
		if err != nil {
			return err
		}
		return store.Close()
	}, 1)
}

var quiet = slog.New(slog.DiscardHandler)

// node starts a node that stops with the run.
func (s *benchRun) node(ctx context.Context, name string, join ...string) *vatwork.Node {
	return keep(s, must(vatwork.Start(ctx, vatwork.Config{Name: name, Data: filepath.Join(s.folder(), name), Join: join, Open: true, Logger: quiet})))
}

// folder returns a new folder, which is removed at the end of the run.
func (s *benchRun) folder() string {
	folder := must(os.MkdirTemp("", "vw"))
	s.atEnd(func() error { return os.RemoveAll(folder) })
	return folder
}

var plans = chat.Recipe{Title: "plans"}

// openStore opens the store in a file.
func openStore(ctx context.Context, at *vatwork.Node, path string, rooms saved.AnyKind) (*saved.Store, error) {
	db, err := saved.OpenFile(path)
	if err != nil {
		return nil, err
	}
	return saved.Open(ctx, at, saved.Options{Database: db}, rooms)
}

// fillStore creates a store with n references, many at a time, and returns their URIs.
func fillStore(ctx context.Context, at *vatwork.Node, path string, n int) []string {
	rooms := roomKind(0)
	store := must(openStore(ctx, at, path, rooms))
	uris, err := systems.Repeat(n, 1000, func(int) (string, error) { return rooms.Save(ctx, plans) })
	check(errors.Join(err, store.Close()))
	return uris
}
