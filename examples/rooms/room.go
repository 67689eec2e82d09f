package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/vatwork/vatwork/examples/rooms/roomapi"
	"github.com/vatwork/vatwork/saved"
)

// A room keeps each line in its own entry, so that adding a line costs the same in a room with 100,000 lines.
type room struct {
	roomapi.Recipe
	node string
}

func (x *room) Say(ctx context.Context, text string) (number uint32, node string, err error) {
	err = x.add(ctx, text, x.Reminders)
	return x.Said, x.node, err
}

// add adds a line, and replaces the reminders.
func (x *room) add(ctx context.Context, text string, reminders []roomapi.Reminder) error {
	next := roomapi.Recipe{Said: x.Said + 1, Reminders: reminders}
	return x.set(ctx, next, saved.Entries(saved.Entry{Key: lineKey(next.Said), Value: []byte(text)}))
}

// set writes the new state atomically with other changes, and only then updates memory.
func (x *room) set(ctx context.Context, next roomapi.Recipe, others ...saved.Change) error {
	if err := saved.Write(ctx, append(others, saved.Recipe(next))...); err != nil {
		return err
	}
	x.Recipe = next
	return nil
}

func lineKey(number uint32) string { return fmt.Sprintf("%010d", number) }

func (x *room) Read(ctx context.Context, after uint32) (lines []string, err error) {
	for line, err := range saved.Range(ctx, "", lineKey(after)) {
		if err != nil {
			return nil, err
		}
		if lines = append(lines, string(line.Value)); len(lines) == 100 {
			break
		}
	}
	return lines, nil
}

func (x *room) Remind(ctx context.Context, text string, seconds float64) error {
	at := saved.Now(ctx).Add(time.Duration(seconds * float64(time.Second)))
	reminders := append(slices.Clone(x.Reminders), roomapi.Reminder{At: at.UnixNano(), Text: text})
	slices.SortFunc(reminders, func(a, b roomapi.Reminder) int { return cmp.Compare(a.At, b.At) })
	return x.set(ctx, roomapi.Recipe{Said: x.Said, Reminders: reminders}, saved.Wake(time.Unix(0, reminders[0].At)))
}

// Wake is called when a reminder is due, on whichever node hosts the room.
func (x *room) Wake(ctx context.Context) error {
	for len(x.Reminders) > 0 {
		next := x.Reminders[0]
		if at := time.Unix(0, next.At); at.After(saved.Now(ctx)) {
			return saved.WakeAt(ctx, at)
		}
		if err := x.add(ctx, "reminder: "+next.Text, x.Reminders[1:]); err != nil {
			return err
		}
	}
	return nil
}
