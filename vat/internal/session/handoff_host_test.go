package session

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A passingOn is a host whose peers follow rpc.capnp as the C++ library does. Bob introduces alice to its object. She
// calls the object, and introduces dave to it, before her Accept has returned. Vatwork vats introduce others only after
// that, so random worlds do not show this case.
type passingOn struct {
	*rand.Rand
	v     *Core
	peers map[rpc.VatID]*Session
	sent  map[rpc.VatID][]rpc.Message // by the peers, and not received yet
	ran   []string
}

// text is the content of a call.
type text string

func (text) CapAt(rpc.Path) int { return rpc.NotACap }

func (x *passingOn) send(from rpc.VatID, all ...rpc.Message) {
	x.sent[from] = append(x.sent[from], all...)
}

// step delivers a message of one of the peers to the host, and runs the calls. It returns false if there is no message.
func (x *passingOn) step() bool {
	var from []rpc.VatID
	for _, id := range []rpc.VatID{"alice", "bob", "dave"} {
		if len(x.sent[id]) > 0 {
			from = append(from, id)
		}
	}
	if len(from) == 0 {
		return false
	}
	id := from[x.IntN(len(from))]
	m := x.sent[id][0]
	x.sent[id] = x.sent[id][1:]
	x.peers[id].Receive(&m)
	for _, c := range x.v.TakeWork(new(Work)).Calls {
		x.ran = append(x.ran, string(c.Content.(text)))
		x.v.Turn(func() { c.Results.Return(nil, 0, nil) })
	}
	return true
}

// TestPassedOnAtOnce delivers the messages in random orders that their connections allow.
func TestPassedOnAtOnce(t *testing.T) {
	onAnswer := rpc.Target{OnAnswer: true}
	call := func(id uint32, on rpc.Target, what string) rpc.Message {
		return rpc.Message{Kind: rpc.Call, ID: id, Target: on, Payload: rpc.Payload{Content: text(what)}}
	}
	for seed := range uint64(2000) {
		x := &passingOn{Rand: rand.New(rand.NewPCG(seed, 9)), peers: map[rpc.VatID]*Session{}, sent: map[rpc.VatID][]rpc.Message{}}
		x.v = New(Config{ID: "carol"})
		object := x.v.NewObject(nil)
		for _, id := range []rpc.VatID{"alice", "bob", "dave"} {
			x.peers[id] = x.v.Session(id)
			x.peers[id].Open(Handoff)
		}
		x.peers["bob"].export(object.Hold())
		embargo := []string{"", "m"}[x.IntN(2)]
		nonce, next := rpc.Nonce{1}, rpc.Nonce{2}
		x.send("bob",
			rpc.Message{Kind: rpc.Provide, ID: 0, Await: &rpc.Await{Recipient: "alice", Nonce: nonce}},
			call(1, rpc.Target{}, "alice 1"),
			rpc.Message{Kind: rpc.Disembargo, Context: rpc.AcceptEmbargo, Target: onAnswer, Embargo: "m"})
		x.send("alice",
			rpc.Message{Kind: rpc.Accept, ID: 0, Completion: &rpc.Completion{Introducer: "bob", Nonce: nonce}, Embargo: embargo},
			call(1, onAnswer, "alice 2"),
			rpc.Message{Kind: rpc.Provide, ID: 2, Target: onAnswer, Await: &rpc.Await{Recipient: "dave", Nonce: next}},
			rpc.Message{Kind: rpc.Finish, ID: 0, ReleaseResultCaps: true})
		x.send("dave",
			rpc.Message{Kind: rpc.Accept, ID: 0, Completion: &rpc.Completion{Introducer: "alice", Nonce: next}},
			call(1, onAnswer, "dave 1"), call(2, onAnswer, "dave 2"))
		for x.step() {
		}
		x.send("bob", rpc.Message{Kind: rpc.Finish, ID: 0})
		x.send("alice", rpc.Message{Kind: rpc.Finish, ID: 2})
		x.send("dave", rpc.Message{Kind: rpc.Finish, ID: 0, ReleaseResultCaps: true})
		for x.step() {
		}
		where := fmt.Sprintf("seed %d: the object ran %q", seed, x.ran)
		for _, inOrder := range [][]string{{"alice 1", "alice 2"}, {"dave 1", "dave 2"}} {
			if embargo == "" && inOrder[0] == "alice 1" {
				continue // They have taken different routes.
			}
			if i, j := slices.Index(x.ran, inOrder[0]), slices.Index(x.ran, inOrder[1]); i > j {
				t.Errorf("%s, want %q in this order", where, inOrder)
			}
		}
		if len(x.ran) != 4 {
			t.Errorf("%s, want four calls", where)
		}
		x.peers["bob"].Receive(&rpc.Message{Kind: rpc.Release, Count: 1})
		for id, s := range x.peers {
			for _, m := range s.Take(nil) {
				if m.Kind == rpc.Resolve {
					s.Receive(&rpc.Message{Kind: rpc.Release, ID: m.Cap.ID, Count: 1})
				}
			}
			if left := s.Entries(10); len(left) > 0 || s.load.accepts+s.load.provisionsHere > 0 {
				t.Errorf("%s; the session with %s has %v left, %d Accepts and %d provisions", where, id, left, s.load.accepts, s.load.provisionsHere)
			}
		}
		if x.v.provisions.Len()+len(x.v.deadlines) > 0 || object.holds != 1 {
			t.Errorf("%s; %d provisions, %d deadlines and %d references are left", where, x.v.provisions.Len(), len(x.v.deadlines), object.holds)
		}
		if t.Failed() {
			return
		}
	}
}
