package structid_test

import (
	"bytes"
	"testing"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/api/structid"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/vat/ref"
)

const eventID = 0x931e93f9e9624e14

func TestOf(t *testing.T) {
	type embeds struct {
		note string
		storeapi.Event
	}
	type embedsPointer struct{ *storeapi.Event }
	type handwritten struct{ ref.Struct }
	for _, x := range []ref.Struct{new(storeapi.Event), &embeds{note: "x"}, new(embedsPointer), embedsPointer{}} {
		if got := structid.Of(x); got != eventID {
			t.Errorf("Of(%T) = %#x, want %#x", x, got, uint64(eventID))
		}
	}
	if got := structid.Of(handwritten{}); got != 0 {
		t.Errorf("Of() of a handwritten struct = %#x", got)
	}
}

// TestFormat pins the stored bytes, and reads them as a version does that knows no IDs.
func TestFormat(t *testing.T) {
	plain := fixture.Must(ref.Marshal(&storeapi.Event{Number: 7, Key: "a"}))
	stored := structid.Add(plain, 0x8877665544332211)
	want := "\x01\x00\x00\x00" + string(plain[4:8]) + "\x02\x00\x00\x00\x00\x00\x00\x00" + string(plain[8:]) + "structID\x11\x22\x33\x44\x55\x66\x77\x88"
	if string(stored) != want {
		t.Fatalf("Add() = %q, want %q", stored, want)
	}
	if id, size := structid.In(stored), structid.Size(stored); id != 0x8877665544332211 || size != len(plain) {
		t.Errorf("the message has the ID %#x and %d bytes, want %d", id, size, len(plain))
	}
	var e storeapi.Event
	fixture.Check(t, ref.Unmarshal(stored, &e))
	if again := fixture.Must(ref.Marshal(&e)); !bytes.Equal(again, plain) || !storeapi.IsKept(stored, again) {
		t.Errorf("the ID counts as data of the struct %+v", e)
	}
	for i := range stored {
		if id := structid.In(stored[:i]); id != 0 {
			t.Errorf("the first %d bytes have the ID %#x", i, id)
		}
	}
}

// TestDataIsNoID has a message without an ID that ends like one with an ID, because a field holds such a message.
func TestDataIsNoID(t *testing.T) {
	inner := structid.Add(fixture.Must(ref.Marshal(&storeapi.Bounds{Last: 1})), eventID)
	outer := fixture.Must(ref.Marshal(&storeapi.Event{Data: inner}))
	if id := structid.In(outer); id != 0 || !bytes.HasSuffix(outer, inner) {
		t.Errorf("%q has the ID %#x", outer, id)
	}
}
