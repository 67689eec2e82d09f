package session

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// entryTurns reach entries of other sessions than the one whose message begins the turn.
var entryTurns = []failingTurn{
	{"Disembargo lifts the embargoes of two recipients", func(b *testbed) func() {
		b.parkAccepts()
		return b.receive(rpc.Message{Kind: rpc.Disembargo, Context: rpc.AcceptEmbargo, Target: rpc.Target{OnAnswer: true, ID: 1}, Embargo: "e"})
	}},
	{"provision of two recipients is withdrawn", func(b *testbed) func() {
		b.parkAccepts()
		return b.receive(rpc.Message{Kind: rpc.Finish, ID: 1})
	}},
	{"import is released by local code", func(b *testbed) func() { return b.s.importCap(1).Release }},
	{"exported promise is resolved", func(b *testbed) func() {
		promise := b.v.NewPromise(nil)
		promise.Watch(b.s.export(promise.Hold()))
		return func() { promise.Become(b.object.Hold()) }
	}},
	{"running call fails", func(b *testbed) func() {
		o := b.running()
		return func() { o.Fail(errCanceled) }
	}},
}

// parkAccepts has a recipient, and a vat to which it has forwarded the contact, wait for the same Disembargo.
func (b *testbed) parkAccepts() {
	nonce := rpc.Nonce{5}
	b.receive(rpc.Message{Kind: rpc.Provide, ID: 1, Await: &rpc.Await{Recipient: "first", Nonce: nonce}})()
	for _, c := range []struct {
		by       rpc.VatID
		forwards []rpc.Forward
	}{{"first", nil}, {"second", []rpc.Forward{{To: "second"}}}} {
		s := b.v.Session(c.by)
		s.Open(AllFeatures)
		completion := &rpc.Completion{Introducer: "peer", Nonce: nonce, Recipient: "first", Forwards: c.forwards}
		s.Receive(&rpc.Message{Kind: rpc.Accept, ID: 1, Completion: completion, Embargo: "e"})
	}
}

// TestPanicInEntry has each message to an entry panic in turn. The entry's own session must end, whatever began the turn, and
// no Accept of another session may be left to wait for its timeout.
func TestPanicInEntry(t *testing.T) {
	kinds := map[string]bool{}
	for _, tt := range slices.Concat(failingTurns, entryTurns) {
		for name, turn := range withEndings(tt) {
			t.Run(name, func(t *testing.T) {
				for n := 1; ; n++ {
					kind := panicInEntry(t, turn, n)
					if kind == "" {
						return
					}
					kinds[kind] = true
				}
			})
		}
	}
	if got, want := slices.Sorted(maps.Keys(kinds)), []string{"answer", "embargo", "export", "import", "question"}; !slices.Equal(got, want) {
		t.Errorf("these kinds of entries have panicked: %v, want %v", got, want)
	}
}

// panicInEntry runs a turn whose nth message to an entry panics, and returns the kind of that entry, or "" if there are fewer.
func panicInEntry(t *testing.T, turn func(*testbed) func(), n int) (kind string) {
	b := newTestbed()
	var f func()
	mustSucceed(b.v.Turn(func() { f = turn(b) }))
	sessions := b.v.Sessions()
	var own *Session
	var what string
	b.v.SetTracer(func(s *Session, receiver *Actor, _, message string) {
		if n--; n == 0 {
			own, what = s, message+" to "+receiver.Name()
			kind, _, _ = strings.Cut(receiver.Name(), "/")
			panic("on purpose")
		}
	})
	if b.v.Turn(f) == nil {
		return ""
	}
	b.v.SetTracer(nil)
	if !own.hasEnded() {
		t.Errorf("after a panic on %s, the session with %s is still open", what, own.peer)
	}
	for _, s := range b.v.Sessions() {
		s.answers.each(func(id uint32, a *answer) {
			if a.kind == answersAccept && a.state == answerOpen && b.s.hasEnded() {
				t.Errorf("after a panic on %s, Accept %d of %s waits for a lost introducer", what, id, s.peer)
			}
		})
	}
	if wrong := b.check(sessions); wrong != "" {
		t.Errorf("after a panic on %s: %s", what, wrong)
	}
	return kind
}

// withEndings returns tt by its name, and two turns that follow it: one ends all sessions, and the other all deadlines.
func withEndings(tt failingTurn) map[string]func(*testbed) func() {
	return map[string]func(*testbed) func(){
		tt.name: tt.turn,
		tt.name + ", and all sessions end": func(b *testbed) func() {
			b.v.Turn(tt.turn(b))
			return func() {
				for _, s := range b.v.Sessions() {
					s.End(errCanceled)
				}
			}
		},
		tt.name + ", and all deadlines end": func(b *testbed) func() {
			b.v.Turn(tt.turn(b))
			return func() { b.v.Tick(48 * time.Hour) }
		},
	}
}
