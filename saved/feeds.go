package saved

import (
	"bytes"
	"context"
	"iter"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/saved/internal/keyed"
	"github.com/vatwork/vatwork/saved/internal/route"
	"github.com/vatwork/vatwork/vat/ref"
)

// Bounds of events.
const (
	MaxEventBytes = keyed.MaxEventBytes // bytes of an event; beyond: the write fails
	MaxEvents     = keyed.MaxEvents     // events per write; beyond: the write fails
)

// Emit adds an event to the feed of an object, as a part of a [Write] or [StartWrite]. So the event is there if and only if the other changes are:
//
//	err := saved.Write(ctx, saved.Recipe(next), saved.Emit(jobapi.Finished{Cents: 40}))
//
// event is a struct that vatgen has generated, without references. Others get it from [Follow]. It stays when the object is removed.
func Emit[E any, P interface {
	*E
	ref.Struct
}](event E) Change {
	return keyed.Emit(func() ([]byte, error) { return ref.Marshal(P(&event)) })
}

// EmitBytes is like [Emit], for an event in any other format.
func EmitBytes(data []byte) Change {
	return keyed.Emit(func() ([]byte, error) { return bytes.Clone(data), nil })
}

// An Event is what an object has added to its feed.
type Event struct {
	Key  string    // of the object
	Time time.Time // of the write, by the clock of the object's node
	Data []byte

	// Cursor says where the follower is after this event. It is text of up to 3,100 characters that fits into a URL, and usually has some hundred.
	Cursor string
}

// Read reads an event of [Emit] into a struct of the same type.
func (e Event) Read(into ref.Struct) error { return ref.Unmarshal(e.Data, into) }

// Missed is the code of the error that tells a follower of events that were removed before it has read them: see [ServeOptions].
const Missed = route.Missed

// Follow yields the events of all objects of a kind, and waits for more until ctx ends:
//
//	for event, err := range saved.Follow(ctx, node, "job", cursor) {
//		if err != nil { … }
//		// Handle the event, and keep event.Cursor together with the outcome.
//	}
//
// It begins after the event that had the cursor. "" means the oldest events that are kept, and [Latest] returns a cursor for those to come. Each event
// comes once, and those of one object come in their order. Those of different objects can come in any order.
//
// Follow waits while objects move, or while nodes or the database fail. After an error with the code [Missed] the loop can go on, and the Event has only a
// cursor. Any other error is the last value. Only members of the cluster may follow.
func Follow(ctx context.Context, at vatwork.Finder, kind, cursor string) iter.Seq2[Event, error] {
	return events(kindAt(at, kind).Follow(withoutKey(ctx), "", cursor))
}

// FollowKey is like [Follow], for the events of one object. Its cursors are only for this key. [Missed] may also be about other objects.
func FollowKey(ctx context.Context, at vatwork.Finder, kind, key, cursor string) iter.Seq2[Event, error] {
	if err := route.CheckKey(key); err != nil {
		return func(yield func(Event, error) bool) { yield(Event{}, err) }
	}
	return events(kindAt(at, kind).Follow(withoutKey(ctx), key, cursor))
}

// Latest returns a cursor that is after all events of a kind that were acknowledged so far: for [Follow] if key is "", and otherwise for [FollowKey].
func Latest(ctx context.Context, at vatwork.Finder, kind, key string) (cursor string, err error) {
	return kindAt(at, kind).Latest(withoutKey(ctx), key)
}

// WatchKeys is for a live list of all objects of a kind. It yields the keys that [Keys] does, and then the key of each object that emits an event, until
// ctx ends. Call the object for its state each time. Several events count as one while the loop is busy, so a slow loop does not fall behind.
//
// An object should emit an event before it calls [Remove]. Any error is the last value: begin again with an empty list then.
func WatchKeys(ctx context.Context, at vatwork.Finder, kind string) iter.Seq2[string, error] {
	return kindAt(at, kind).WatchKeys(withoutKey(ctx))
}

func events(all iter.Seq2[route.Event, error]) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		for e, err := range all {
			event := Event{Key: e.Key, Data: e.Data, Cursor: e.Cursor}
			if err == nil {
				event.Time = time.Unix(0, e.Time)
			}
			if !yield(event, err) {
				return
			}
		}
	}
}
