package peers

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/turns"
)

// Only messages that no caller waits for may be delayed until the next message.
func TestUrgency(t *testing.T) {
	for _, tt := range []struct {
		name string
		m    rpc.Message
		want urgency
	}{
		{"Finish", rpc.Message{Kind: rpc.Finish}, canWait},
		{"Release", rpc.Message{Kind: rpc.Release}, canWait},
		{"Return of a Provide", rpc.Message{Kind: rpc.Return, ID: 3}, canWait},
		{"ThirdPartyAnswer", rpc.Message{Kind: rpc.ThirdPartyAnswer}, canWait},
		{"ThirdPartyAnswer that replaces a marker", rpc.Message{Kind: rpc.ThirdPartyAnswer, MayLead: true}, leads},
		{"Return to a forwarder", rpc.Message{Kind: rpc.Return, Returns: rpc.ResultsSentElsewhere}, canWait},
		{"Return of a call without results", rpc.Message{Kind: rpc.Return, ID: 3, NoFinishNeeded: true}, urgent},
		{"Return of a forwarded call without results", rpc.Message{Kind: rpc.Return, ID: 1<<30 | 3}, urgent},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := urgencyOf(&tt.m); got != tt.want {
				t.Errorf("urgencyOf() = %d, want %d", got, tt.want)
			}
		})
	}
}

// TestSender queues messages, and counts the writes at once and later.
func TestSender(t *testing.T) {
	for _, tt := range []struct {
		name     string
		messages []urgency
		isBusy   bool
		isReader bool // all messages come while a read is handled
		now      int32
		later    int32
	}{
		{name: "one that can wait", messages: []urgency{canWait}, later: 1},
		{name: "several that can wait", messages: []urgency{canWait, canWait, canWait}, later: 1},
		{name: "urgent ones", messages: []urgency{urgent, urgent}, now: 2, later: 2},
		{name: "one that takes another along", messages: []urgency{canWait, urgent}, now: 1, later: 1},
		{name: "one that others follow", messages: []urgency{leads}, now: 1, later: 1},
		{name: "urgent ones of a busy connection", messages: []urgency{urgent}, isBusy: true, now: 1, later: 1},
		{name: "the answers of one read", messages: []urgency{urgent, canWait, urgent}, isReader: true, now: 1, later: 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var writes atomic.Int32
				loop := turns.New(turns.Config{})
				defer loop.Close()
				s := newSender(loop, func() { writes.Add(1) }, func() bool { return tt.isBusy })
				if tt.isReader {
					s.beginRead()
				}
				for _, u := range tt.messages {
					s.queued(u)
					s.send()
				}
				if tt.isReader {
					s.endRead()
				}
				synctest.Wait()
				now := writes.Load()
				time.Sleep(time.Second)
				if got, want := []int32{now, writes.Load()}, []int32{tt.now, tt.later}; !slices.Equal(got, want) {
					t.Errorf("writes at once and in all: %d, want %d", got, want)
				}
			})
		})
	}
}
