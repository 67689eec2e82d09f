package keyed

import (
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/saved/database"
)

// TestReminderFormat fails if other releases would misread a reminder. They take the first byte for the attempts, and the next
// eight for next, if there are as many.
func TestReminderFormat(t *testing.T) {
	const next = "\x00\x00\x00\x00\x00\x00\x00\x09"
	for want, rem := range map[string]reminder{
		"\x00":                             {},
		"\x02" + next:                      {attempts: 2, next: time.Unix(0, 9)},
		"\x02\x00\x00\x00\x00\x00\x01\x05": {attempts: 2, delay: 0x105},
		"\x02" + next + "\x81\x00\x00\x00\x00\x00\x00":     {attempts: 2, next: time.Unix(0, 9), delay: 1 << 48 * time.Microsecond},
		"\x02" + next + "\x00\x00\x00\x00\x00\x01\x05\x01": {attempts: 2, next: time.Unix(0, 9), delay: 0x105, isMoved: true},
	} {
		rem.id, rem.at = strings.Repeat("i", idBytes), time.Unix(5, 0)
		if got := rem.value(); string(got) != want {
			t.Errorf("%+v is stored as %q, want %q", rem, got, want)
		}
		if got := parseReminder(database.Entry{Key: rem.key(), Value: []byte(want)}); got != rem {
			t.Errorf("%q is read as %+v, want %+v", want, got, rem)
		}
	}
}

// TestReminderWithFlag reads the value that release c421609b stores for a reminder that was canceled while it ran.
func TestReminderWithFlag(t *testing.T) {
	want := reminder{id: strings.Repeat("i", idBytes), at: time.Unix(5, 0), attempts: 2}
	if got := parseReminder(database.Entry{Key: want.key(), Value: []byte("\x02\x01")}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
