package crowd

import (
	"context"
	"fmt"

	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

var (
	rooms   = saved.Declare[Room, RoomState]("room")
	tallies = saved.CollectionOf(rooms, "tallies", func(t Tally) saved.IndexKey { return saved.IndexKey{t.Person} })
)

// A room is the durable object that the crowd uses.
type room struct {
	RoomState
	runs          map[uint32][]byte // Tally.Runs by person
	announcements vat.Topic[uint32]
}

func openRoom(ctx context.Context, s RoomState) (RoomServer, error) {
	r := &room{RoomState: s, runs: map[uint32][]byte{}}
	all, err := r.Tallies(ctx)
	for _, t := range all {
		r.runs[t.Person] = t.Runs
	}
	r.announcements.Keep = 1
	r.announcements.Publish(s.Announcement)
	return r, err
}

func (r *room) Watch(ctx context.Context, screen Screen) error {
	return r.announcements.Subscribe(ctx, screen.Show)
}

func (r *room) Cheer(ctx context.Context, person, serial uint32) error {
	runs := make([]byte, max(len(r.runs[person]), int(serial)+1))
	copy(runs, r.runs[person])
	runs[serial]++
	r.runs[person] = runs
	return saved.StartWrite(ctx, tallies.Put(Tally{Person: person, Runs: runs}))
}

func (r *room) Invite(ctx context.Context, person uint32) (string, error) {
	link, grant := saved.Grant(ctx, fmt.Sprint("person/", person), saved.Only(SeatMethods))
	return link, saved.StartWrite(ctx, grant)
}

func (r *room) Revoke(ctx context.Context, person uint32) error {
	return saved.StartWrite(ctx, saved.RevokeGrant(fmt.Sprint("person/", person)))
}

func (r *room) Announce(ctx context.Context, announcement uint32) error {
	r.Announcement = max(r.Announcement, announcement) // An abandoned attempt may arrive late.
	if err := saved.StartWrite(ctx, saved.Recipe(r.RoomState), saved.Emit(r.RoomState)); err != nil {
		return err
	}
	r.announcements.Publish(r.Announcement)
	return nil
}

func (r *room) Tallies(ctx context.Context) ([]Tally, error) {
	all, _, err := tallies.List(ctx, saved.Query{})
	return all, err
}

func (r *room) Host(ctx context.Context) (string, error) { return saved.Node(ctx).Name(), nil }
