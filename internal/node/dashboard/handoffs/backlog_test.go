package handoffs

import (
	"errors"
	"fmt"
	"reflect"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/trace"
)

func must[T any](x T, err error) T {
	if err != nil {
		panic(err)
	}
	return x
}

// accepted returns Alice's Accept to Carol, and the end of that handoff.
func accepted(introducer transport.VatID, n int, at time.Time) (vat.TapEvent, vat.HandoffEvent) {
	end := vat.HandoffEvent{Introducer: introducer, Host: "plain:carol", Nonce: [16]byte{1, byte(n), byte(n >> 8)}, Began: at, At: at}
	_, seg := capnp.NewSingleSegmentMessage(nil)
	m := must(rpc.NewRootMessage(seg))
	accept, provision := must(m.NewAccept()), must(vatnet.NewToComplete(seg))
	must(0, errors.Join(introducer.Encode(must(provision.NewIntroducer())), provision.SetNonce(end.Nonce[:]), accept.SetProvision(provision.ToPtr())))
	return vat.TapEvent{Out: true, Peer: transport.Hello{ID: end.Host}, At: at, Message: m}, end
}

// TestBacklogKeepsQuietIntroducers compares a backlog with a log that decodes at once. Quiet introducers hand off objects of the same
// host as a busy one, which also has a failure.
func TestBacklogKeepsQuietIntroducers(t *testing.T) {
	for _, quiet := range []int{1, maxLanes - 1, 2 * maxLanes} {
		decoder := trace.NewDecoder(func(id transport.VatID) string { return string(id) }, nil)
		lazy, eager := NewBacklog(newTestLog("plain:alice"), decoder), NewBacklog(newTestLog("plain:alice"), decoder)
		now, before := time.Now(), lazy.log.version
		for n := range 10 * laneReports {
			introducer := transport.VatID("plain:busy")
			if n < quiet {
				introducer = transport.VatID(fmt.Sprint("plain:quiet", n))
			}
			message, end := accepted(introducer, n, now.Add(time.Duration(n)))
			if n == laneReports {
				end.Err = errors.New("no way")
			}
			lazy.Keep(message)
			lazy.End(end)
			eager.Record(message)
			eager.log.End(end)
		}
		if changes := lazy.log.version - before; changes > 4*laneReports {
			t.Errorf("the log has changed %d times before anybody looked", changes)
		}
		byNonce := func(x *Log) map[string]*record {
			all, _ := x.changed(0, MaxOwn)
			records := map[string]*record{}
			for _, r := range all {
				records[r.Nonce] = r
			}
			return records
		}
		got, want := byNonce(lazy.CatchUp()), byNonce(eager.log)
		for nonce, r := range want {
			if len(r.Events) != 1 || !reflect.DeepEqual(got[nonce], r) {
				t.Fatalf("with %d quiet introducers, the backlog has led to %+v, want %+v", quiet, got[nonce], r)
			}
		}
	}
}
