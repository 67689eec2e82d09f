package saved

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/vat"
)

// A hesitantRoom sets reminders that are due at once, and tells came of those that come.
type hesitantRoom struct {
	chat.RoomServer
	came chan<- string
}

func (x hesitantRoom) OnReminder(_ context.Context, name string) error {
	x.came <- name
	return nil
}

// Say takes several steps in one call. So a reminder that one step sets waits for the object during the next ones.
func (x hesitantRoom) Say(ctx context.Context, steps string) (_ uint32, err error) {
	for step := range strings.FieldsSeq(steps) {
		switch verb, name, _ := strings.Cut(step, ":"); verb {
		case "set":
			err = Write(ctx, Reminder(name, time.Unix(1e8, 0)))
			time.Sleep(50 * time.Millisecond) // The host calls the object meanwhile.
		case "unset":
			err = Write(ctx, Reminder(name, time.Time{}))
		case "remove":
			err = Remove(ctx)
		case "go":
			vat.Go(ctx) // The call of the reminder passes.
		}
		if err != nil {
			return 0, err
		}
	}
	return 0, nil
}

// TestReminderRemovedWhileDue removes a reminder whose call waits for the object. It does not come, unless it is set again.
func TestReminderRemovedWhileDue(t *testing.T) {
	simulate(t, func(t *testing.T) {
		node, came := start(t, configure(t, "one")), make(chan string, 10)
		_, err := Serve(t.Context(), node, ServeOptions{},
			KindOf("room", chat.RoomMethods, func(context.Context, chat.Recipe) (chat.RoomServer, error) { return hesitantRoom{came: came}, nil }))
		if err != nil {
			t.Fatal(err)
		}
		for _, steps := range []string{"set:old unset:old", "set:old remove", "set:new unset:new set:new", "set:new unset:new go set:new"} {
			if shout(t, node, steps, steps); !strings.Contains(steps, "new") {
				shout(t, node, steps, "set:new")
			}
			if name := <-came; name != "new" {
				t.Errorf("after %q, the reminder %q came", steps, name)
				<-came
			}
		}
	})
}

// A rebornRoom removes itself when its reminder comes for the first time, and is then made again, with the same reminder.
type rebornRoom struct {
	hesitantRoom
	isFirst *atomic.Bool
}

func (x rebornRoom) OnReminder(ctx context.Context, name string) error {
	if x.isFirst.Swap(false) {
		_, err := x.Say(ctx, "remove set:"+name)
		return err
	}
	return x.hesitantRoom.OnReminder(ctx, name)
}

// TestReminderAfterRemove sets a reminder with the name and the time of one that still runs, and that was removed with its object. It comes.
func TestReminderAfterRemove(t *testing.T) {
	simulate(t, func(t *testing.T) {
		node, came := start(t, configure(t, "one")), make(chan string, 1)
		room := rebornRoom{hesitantRoom{came: came}, new(atomic.Bool)}
		room.isFirst.Store(true)
		_, err := Serve(t.Context(), node, ServeOptions{}, KindOf("room", chat.RoomMethods, func(context.Context, chat.Recipe) (chat.RoomServer, error) { return room, nil }))
		if err != nil {
			t.Fatal(err)
		}
		shout(t, node, "a", "set:end")
		select {
		case <-came:
		case <-time.After(time.Minute):
			t.Error("the reminder of the new object does not come")
		}
	})
}
