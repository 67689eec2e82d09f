package session

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/vatwork/vatwork/vat/internal/graph"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

var oneWayCaller = &rpc.CallContext{IsStreaming: true}

// thinTurns are the failingTurns with thin questions and answers.
var thinTurns = []failingTurn{
	{"thin message is sent", func(b *testbed) func() {
		b.v.Turn(func() { b.sendThin() })
		return func() { b.sendThin() }
	}},
	{"bundle is received", func(b *testbed) func() {
		b.sendThin()
		b.sendThin().Inflate()
		b.sendThin()
		return b.receiveBundle(shortCall(0), rpc.Short{ID: 0}, rpc.Short{ID: 1}, shortCall(1), shortCall(99))
	}},
	{"thin answer succeeds", func(b *testbed) func() {
		b.v.Turn(b.receiveBundle(shortCall(0), shortCall(1)))
		return b.v.work.Thin[0].Thin.(*thinReceived).Succeed
	}},
	{"thin answer is finished", func(b *testbed) func() {
		b.receiveBundle(shortCall(0))()
		return b.receive(rpc.Message{Kind: rpc.Finish})
	}},
	{"thin question fails", func(b *testbed) func() {
		b.sendThin()
		return b.receive(rpc.Message{Kind: rpc.Return, Returns: rpc.Failure, Exception: errCanceled, ReleaseParamCaps: true})
	}},
	{"thin entries are listed", func(b *testbed) func() {
		b.sendThin()
		b.v.Turn(b.receiveBundle(shortCall(0)))
		return func() { b.v.Workload() }
	}},
}

// thinSent and thinReceived do what the engine does for a thin message.
type thinSent struct {
	ThinQuestion
	call *LocalCall
}

func (x *thinSent) Inflate() {
	c := &LocalCall{Call: Call{Method: methods[0]}}
	x.To.vat.Begin(c, x)
	x.Adopt(x, c)
	x.call = c
}

type thinReceived struct {
	ThinAnswer
	call *Call
}

func (x *thinReceived) Inflate() { x.Adopt(x, methods[0], oneWayCaller, &x.call) }

type thinHost struct{}

func (thinHost) TakesThin(rpc.Method) bool         { return true }
func (thinHost) DescribeMailbox(bool) *rpc.Mailbox { return nil }

func (thinHost) TakeThin(a ThinAnswer, _ *rpc.Short, _ *rpc.CallContext, _ [rpc.MaxShortCaps]graph.Destination) Thin {
	return &thinReceived{ThinAnswer: a}
}

type bundleContent struct {
	rpc.Sole
	entries rpc.Bundle
}

func (*bundleContent) Deadline(time.Duration) time.Time { return time.Time{} }
func (c *bundleContent) Bundle() rpc.Bundle             { return c.entries }
func (*bundleContent) Unbundle(x *rpc.Short) rpc.Payload {
	return rpc.Payload{Caps: x.Caps.AppendTo(nil)}
}

func shortCall(id uint32) rpc.Short {
	caps := rpc.ShortCaps{IDs: [rpc.MaxShortCaps]uint32{5, 0}, Kinds: [rpc.MaxShortCaps]rpc.DescriptorKind{rpc.SenderHosted, rpc.ReceiverHosted}, Len: 2}
	return rpc.Short{ID: id, Caps: caps, Messages: rpc.Messages(nil).Add(methods[0], make([]byte, 8)), Count: 1}
}

func (b *testbed) sendThin() *thinSent {
	x, to := new(thinSent), b.s.importCap(1)
	b.object.Host = thinHost{}
	if !x.Send(x, to, new(shortCall(0)), oneWayCaller, []graph.Destination{b.object, to}) {
		panic("the message needs a call")
	}
	b.thin = append(b.thin, x) // If Send panics, the caller of Turn fails the message.
	return x
}

func (b *testbed) receiveBundle(entries ...rpc.Short) func() {
	b.object.Host = thinHost{}
	c := new(bundleContent)
	for _, x := range entries {
		c.entries = c.entries.Add(&x)
	}
	return b.receive(rpc.Message{Kind: rpc.Call, Method: rpc.Bundled, Bundling: rpc.RegularBundle, Caller: oneWayCaller, Payload: rpc.Payload{Content: c}})
}

// checkThin returns what is wrong with the sent messages after all sessions have ended. Each must have one outcome.
func (b *testbed) checkThin() string {
	for i, x := range b.thin {
		hasReturned := x.call != nil && slices.Contains(b.v.work.Returned, x.call.Results)
		if hasSucceeded := slices.Contains(b.v.work.Succeeded, Thin(x)); hasSucceeded == hasReturned {
			return fmt.Sprintf("thin message %d has succeeded: %v, has returned: %v", i, hasSucceeded, hasReturned)
		}
	}
	return ""
}

func TestThinEntriesEndWithSession(t *testing.T) {
	for _, tt := range thinTurns {
		b := newTestbed()
		if f := b.v.Turn(tt.turn(b)); f != nil || !b.s.IsOpen() {
			t.Fatalf("%s: %v, %v", tt.name, f, b.s.Err())
		}
		if wrong := b.check(b.v.Sessions()); wrong != "" {
			t.Errorf("%s: %s", tt.name, wrong)
		}
		if s := b.s; s.load.calls|s.load.messages|s.load.messageBytes|s.load.messageQuestions|s.awaited != 0 || s.Counts() != (Counts{}) {
			t.Errorf("%s: the session has ended with %+v and %+v", tt.name, s.load, s.Counts())
		}
	}
}

// A stopping vat serves a callback only while its question is open, so not even a Return may overtake a Call.
func TestBundlesKeepOrder(t *testing.T) {
	b := newTestbed()
	b.receiveBundle(shortCall(0))()
	b.sendThin()
	b.v.work.Thin[0].Thin.(*thinReceived).Succeed()
	b.s.importCap(1).Put(b.call())
	b.sendThin()
	var got []string
	for _, m := range b.s.Take(nil) {
		got = append(got, "frame")
		bundle, isBundle := m.Payload.Content.(*rpc.Bundle)
		for x := new(rpc.Short); isBundle && bundle.Cut(x); {
			got = append(got, map[bool]string{false: "call", true: "return"}[x.IsReturn()])
		}
	}
	if want := []string{"frame", "call", "return", "frame", "frame", "call"}; !slices.Equal(got, want) {
		t.Errorf("sent %v, want %v", got, want)
	}
}

// TestThinBehindRelay expects a message to stay thin only if the relay would pass its call on unchecked, and has no earlier call.
func TestThinBehindRelay(t *testing.T) {
	for name, tt := range map[string]struct{ takes, hasEarlier, wantThin bool }{
		"passed":               {takes: true, wantThin: true},
		"checked":              {},
		"behind a listed call": {takes: true, hasEarlier: true},
	} {
		b := newTestbed()
		receive, target := b.receiveBundle(shortCall(0)), b.v.NewObject(thinHost{})
		if tt.hasEarlier {
			b.object.Put(b.call())
		}
		b.object.Host, b.object.Route, b.object.Pass = nil, 7, &Pass{To: target, Takes: func(uint64) bool { return tt.takes }}
		receive()
		if thin := b.v.work.Thin; (len(thin) == 1) != tt.wantThin {
			t.Errorf("%s: %d messages are thin", name, len(thin))
		} else if tt.wantThin {
			if x := thin[0].Thin.(*thinReceived); x.object != target || x.Route != 7 {
				t.Errorf("%s: the message has route %d, and goes to the target: %v", name, x.Route, x.object == target)
			}
		}
	}
}
