package narrow

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork/internal/base/osutil/machine"
	"github.com/vatwork/vatwork/internal/base/vatnet"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
)

// A bare is a vat without a node. While it is muted, nothing that it sends arrives, and its peers don't notice.
type bare struct {
	*vat.Vat
	log     *slog.Logger
	isMuted atomic.Bool
	sent    atomic.Int64 // bytes

	losesWithdrawals atomic.Bool // Its calls of Narrowing.withdraw arrive as those of an unknown method.
}

type bareConn struct {
	transport.Conn
	vat *bare
}

func (c bareConn) WriteFrames(frames [][]byte) error {
	for _, f := range frames {
		c.vat.sent.Add(int64(len(f)))
		if c.vat.losesWithdrawals.Load() {
			m := must(rpc.ReadRootMessage(must(capnp.Unmarshal(f)))) // in place
			if m.Which() == rpc.Message_Which_call && must(m.Call()).InterfaceId() == vatnet.Narrowing_TypeID && must(m.Call()).MethodId() == 4 {
				must(m.Call()).SetMethodId(999)
			}
		}
	}
	if c.vat.isMuted.Load() {
		return nil
	}
	return c.Conn.WriteFrames(frames)
}

func startBare(t *testing.T, memory *transport.Memory, name string, features transport.Features, offer api.ReceiverServer) *bare {
	b := &bare{log: machine.New(nil).Logger(slog.New(slog.DiscardHandler))}
	cfg := transport.Config{Features: features, Logger: b.log, Wrap: func(c transport.Conn) transport.Conn { return bareConn{c, b} }}
	b.Vat = must(vat.New(vat.Config{Network: must(memory.Vat(name, cfg)), Directory: memory, Logger: b.log, Offer: api.NewReceiver(offer)}))
	t.Cleanup(func() {
		aborted, abort := context.WithCancel(context.Background())
		abort()
		_ = b.Shutdown(aborted)
	})
	return b
}

func (b *bare) offerOf(ctx context.Context, host *bare) api.Receiver {
	x := vat.Bootstrap[api.Receiver](ctx, b.Vat, host.ID())
	check(x.Resolve(ctx))
	return x
}

// TestCallAtPeerWithoutPermits checks that Revoke fails while a peer that takes no permits may still start a queued call.
func TestCallAtPeerWithoutPermits(t *testing.T) {
	const older = transport.AllFeatures &^ (1 << vatnet.Feature_permits)
	for name, tt := range map[string]struct {
		carol, dave transport.Features
		isPassedOn  bool
	}{
		"older host":           {carol: older},
		"foreign host":         {carol: transport.FeatureHandoff},
		"older host, via dave": {carol: older, isPassedOn: true},
		"older dave":           {dave: older, isPassedOn: true},
	} {
		for fault, isCut := range map[string]bool{"healthy": false, "cut": true} {
			t.Run(name+"/"+fault, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					ctx, memory, r, f := t.Context(), transport.NewMemory(), new(recorder), new(forwarder)
					bob, carol, dave := startBare(t, memory, "bob", 0, r), startBare(t, memory, "carol", tt.carol, r), startBare(t, memory, "dave", tt.dave, f)
					sender, next := bob, bob.offerOf(ctx, carol)
					if tt.isPassedOn {
						sender, f.next, next = dave, dave.offerOf(ctx, carol), bob.offerOf(ctx, dave)
					}
					x, grant, err := vat.Narrow(ctx, bob.Vat, api.NewReceiver(forwarder{next: next}))
					check(errors.Join(err, call(ctx, x, 0)))
					other := startBare(t, memory, "eve", 0, r).offerOf(ctx, carol)
					busy := start(func() error { return other.Tell(ctx, 30, api.Sender{}) })
					start(func() error { _, err := x.Call(ctx, 1, api.Sender{}); return err })
					sender.isMuted.Store(isCut)

					began := time.Now()
					err = grant.Revoke(ctx)
					if took := time.Since(began); isCut && (!exc.IsType(err, exc.Disconnected) || took > 15*time.Second) || !isCut && (err != nil || took > 0) {
						t.Errorf("Revoke() = %v after %v", err, took)
					}
					revoke(t, grant)
					before := len(r.record())
					check(<-busy)
					if time.Sleep(time.Second); len(r.record()) > before || time.Since(began) > 3*time.Minute {
						t.Errorf("carol has run %v, of which %d before the revocation; it has taken %v", r.record(), before, time.Since(began))
					}
				})
			})
		}
	}
}
