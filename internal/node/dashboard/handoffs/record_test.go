package handoffs

import (
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/vat/trace"
)

// TestReadRecord reads a handoff record of a member whose clock is an hour ahead.
func TestReadRecord(t *testing.T) {
	now := time.Now()
	good := func() *record {
		return &record{
			Nonce: nonce, Vats: Vats{"plain:bob", "plain:alice", "plain:carol"}, Began: now.Add(time.Hour), Outcome: "won",
			Events: []trace.Event{{Out: true, At: now.Add(time.Hour), Line: trace.Line{Msg: "provide", From: "plain:bob", To: "plain:carol"}}},
		}
	}
	for _, tt := range []struct {
		name   string
		change func(*record)
		err    string
	}{
		{"good", func(*record) {}, ""},
		{"long texts", func(r *record) {
			r.Err = strings.Repeat("x", 10_000)
			r.Events[0].Line.Error, r.Events[0].Line.Context = r.Err, r.Err
		}, ""},
		{"many messages", func(r *record) {
			for range 100 {
				r.Events = append(r.Events, r.Events[0])
			}
		}, ""},
		{"too long", func(r *record) { r.Err = strings.Repeat("x", maxRecord) }, "bytes"},
		{"no nonce", func(r *record) { r.Nonce = "" }, "no part"},
		{"a handoff of others", func(r *record) { r.Introducer = "plain:dave" }, "no part"},
		{"a message of others", func(r *record) { r.Events[0].Out = false }, "message of others"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := good()
			tt.change(r)
			text, err := json.Marshal(r)
			if err != nil {
				t.Fatal(err)
			}
			got, err := readRecord(text, "plain:bob", time.Hour)
			if tt.err != "" {
				if err == nil || !strings.Contains(err.Error(), tt.err) {
					t.Errorf("readRecord() = %v, want that it says %q", err, tt.err)
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			if !got.Began.Equal(now) || !got.Events[0].At.Equal(now) || got.Outcome != Unknown || len(got.Events) > maxSteps {
				t.Errorf("readRecord() = %+v", got)
			}
			if text, err := json.Marshal(got); err != nil || len(text) > 20_000 {
				t.Errorf("%d bytes are kept, %v", len(text), err)
			}
		})
	}
}

// TestFloodOfRecords gets very many handoffs from one member. The page still shows all 10 of another member.
func TestFloodOfRecords(t *testing.T) {
	x, now := newTestLog("plain:dave"), time.Now()
	hear := func(by string, n int, began time.Time) {
		for i := range n {
			text, err := json.Marshal(record{Nonce: fmt.Sprint(by, i), Vats: Vats{by, "plain:alice", "plain:bob"}, Began: began, Outcome: Done})
			if err != nil {
				t.Fatal(err)
			}
			x.Hear(by, []string{string(text)}, 0)
		}
	}
	hear("plain:carol", 10, now)
	hear("plain:mallory", flood, now.Add(time.Hour))
	all := x.All()
	if len(all) != maxHeard {
		t.Errorf("%d handoffs are kept, want %d", len(all), maxHeard)
	}
	shown := map[string]int{}
	for _, h := range Latest(all, 50) {
		shown[h.Introducer]++
	}
	if want := map[string]int{"carol": 10, "mallory": 40}; !maps.Equal(shown, want) {
		t.Errorf("the page shows handoffs by %v, want %v", shown, want)
	}
}

// TestForeignNonce reads the record of a member that falsely claims a part in a handoff.
func TestForeignNonce(t *testing.T) {
	now := time.Now()
	own := record{Nonce: nonce, Vats: Vats{"plain:bob", "plain:alice", "plain:carol"}, Began: now, Outcome: Done}
	foreign := own
	foreign.Introducer, foreign.Began = "plain:mallory", now.Add(-time.Hour)
	s := newTestLog("plain:dave").join(map[string]*record{"plain:alice": &own, "plain:carol": &own, "plain:mallory": &foreign})
	if s.Introducer != "bob" || !s.Began.Equal(now) {
		t.Errorf("the handoff is %+v, want that alice and carol tell", s)
	}
}
