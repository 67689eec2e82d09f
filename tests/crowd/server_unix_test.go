//go:build unix

package crowd

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"net"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	_ "github.com/lib/pq"
	"golang.org/x/sync/errgroup"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/saved/postgres"
	"github.com/vatwork/vatwork/web"
)

type nodeConfig struct {
	Name, Data, GossipKey, Database string
	Listen, Gossip, Site            string
	Join                            []string
}

// A server is a node's process. It serves rooms, and calls them on the test's behalf.
type server struct {
	node       *vatwork.Node
	loadMillis atomic.Int64 // added to the time that a room takes to open
}

func (s *server) handle(ctx context.Context, q request) (r reply, err error) {
	switch q.Do {
	case "start":
		err = s.start(ctx, q.Node)
	case "stop":
		if err := s.node.Close(); err != nil {
			r.CutOff = err.Error()
		}
	case "slow down":
		s.loadMillis.Store(q.Millis)
	case "level":
		r.Level, err = measure(q.Profile, s.node.Vat())
	case "invite":
		r.People = q.People
		err = each(ctx, q.People, func(i int, p person) (err error) {
			r.People[i].Link, err = rooms.At(s.node, p.Room).Invite(ctx, p.ID)
			return err
		})
	case "revoke":
		err = each(ctx, q.People, func(_ int, p person) error { return rooms.At(s.node, p.Room).Revoke(ctx, p.ID) })
	case "announce":
		err = each(ctx, q.Rooms, func(_ int, key string) error { return rooms.At(s.node, key).Announce(ctx, q.Announcement) })
	case "tallies":
		byRoom := make([][]Tally, len(q.Rooms))
		err = each(ctx, q.Rooms, func(i int, key string) (err error) {
			byRoom[i], err = rooms.At(s.node, key).Tallies(ctx)
			return err
		})
		r.Tallies = slices.Concat(byRoom...)
	case "host":
		err = insist(ctx, func() (err error) {
			r.Host, err = rooms.At(s.node, q.Rooms[0]).Host(ctx)
			return err
		})
	default:
		err = fmt.Errorf("unknown command %q", q.Do)
	}
	return r, err
}

func (s *server) start(ctx context.Context, c nodeConfig) error {
	pool, err := sql.Open("postgres", c.Database)
	if err != nil {
		return err
	}
	pool.SetMaxIdleConns(17)
	s.node, err = vatwork.Start(ctx, vatwork.Config{
		Name: c.Name, Data: c.Data, Listen: c.Listen, Gossip: c.Gossip, GossipKey: c.GossipKey, Join: c.Join, Metrics: "127.0.0.1:0",
	})
	if err != nil {
		return err
	}
	open := func(ctx context.Context, state RoomState) (RoomServer, error) {
		time.Sleep(time.Duration(s.loadMillis.Load()) * time.Millisecond)
		return openRoom(ctx, state)
	}
	options := saved.ServeOptions{Shared: postgres.New(pool, postgres.Options{Store: "crowd"})}
	if _, err := saved.Serve(ctx, s.node, options, saved.Implement(rooms, RoomMethods, open)); err != nil {
		return err
	}
	objects := web.NewHandler(s.node, web.Options{})
	if err := web.PublishFor(objects, "seat", s.seatOf, RegisterSchema); err != nil {
		return err
	}
	listener, err := net.Listen("tcp", c.Site)
	if err != nil {
		return err
	}
	site := &http.Server{Handler: objects}
	s.node.BeforeStop(func(ctx context.Context) { _ = site.Shutdown(ctx) })
	go func() { log.Print(site.Serve(listener)) }()
	return nil
}

// seatOf admits a tab, as in docs/sharing.md.
func (s *server) seatOf(r *http.Request) (Seat, error) {
	link := r.URL.Query().Get("link")
	seat, err := saved.Restore[Seat](r.Context(), s.node, link)
	if err != nil {
		return seat, err
	}
	seat.Release()
	return saved.Live[Seat](s.node, link), nil
}

// each calls f for all items, a few at a time, and insists on each.
func each[T any](ctx context.Context, items []T, f func(int, T) error) error {
	var calls errgroup.Group
	calls.SetLimit(32)
	for i, item := range items {
		calls.Go(func() error { return insist(ctx, func() error { return f(i, item) }) })
	}
	return calls.Wait()
}
