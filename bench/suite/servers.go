package suite

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/pg"
)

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

// startPostgres starts a server for the run. It returns nil if PostgreSQL is not installed.
func (s *benchRun) startPostgres() *pg.Server {
	database, err := pg.NewServer()
	if errors.Is(err, pg.ErrMissing) {
		s.report("%v", err)
		return nil
	}
	check(err)
	s.atEnd(func() error { database.Remove(); return nil })
	check(database.Create())
	return database
}
