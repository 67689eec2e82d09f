package main

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/vatwork/vatwork/examples/rooms/roomapi"
	"github.com/vatwork/vatwork/saved"
)

var (
	rooms   = saved.Declare[roomapi.Room, roomapi.Recipe]("room")
	history = saved.CollectionOf(rooms, "history", func(line roomapi.Line) saved.IndexKey { return saved.IndexKey{line.Number} })
)

// A room keeps its lines in a collection, so that adding one costs the same in a room with 100,000.
type room struct{ roomapi.Recipe }

func openRoom(_ context.Context, r roomapi.Recipe) (roomapi.RoomServer, error) { return &room{r}, nil }

func (x *room) Say(ctx context.Context, text string) (number uint32, node string, err error) {
	x.Said++
	err = saved.StartWrite(ctx, saved.Recipe(x.Recipe), history.Put(roomapi.Line{Number: x.Said, Text: text}))
	return x.Said, saved.Node(ctx).Name(), err
}

func (x *room) Read(ctx context.Context, after uint32) (lines []string, err error) {
	page, _, err := history.List(ctx, saved.Query{From: saved.IndexKey{int64(after) + 1}, Limit: 100})
	for _, line := range page {
		lines = append(lines, line.Text)
	}
	return lines, err
}

func (x *room) Remind(ctx context.Context, text string, seconds float64) error {
	at := saved.Now(ctx).Add(time.Duration(seconds * float64(time.Second)))
	x.Reminders = append(x.Reminders, roomapi.Reminder{At: at.UnixNano(), Text: text})
	slices.SortFunc(x.Reminders, func(a, b roomapi.Reminder) int { return cmp.Compare(a.At, b.At) })
	return saved.StartWrite(ctx, saved.Recipe(x.Recipe), saved.Reminder("next", time.Unix(0, x.Reminders[0].At)))
}

// OnReminder runs on whichever node hosts the room when the first reminder is due. Its writes commit together, and have to stay
// within the limits of one write, so it leaves a long backlog to its next run.
func (x *room) OnReminder(ctx context.Context, name string) error {
	for said := 0; len(x.Reminders) > 0; said++ {
		next := x.Reminders[0]
		if at := time.Unix(0, next.At); at.After(saved.Now(ctx)) || said == 100 {
			return saved.StartWrite(ctx, saved.Reminder(name, at))
		}
		x.Reminders = x.Reminders[1:]
		if _, _, err := x.Say(ctx, "reminder: "+next.Text); err != nil {
			return err
		}
	}
	return nil
}
