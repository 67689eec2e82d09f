package node

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// slowReceiver returns an object that takes d for each Tell, and counts those that it begins.
func slowReceiver(t *testing.T, d time.Duration) (api.Receiver, *atomic.Int64) {
	begun := new(atomic.Int64)
	return api.NewReceiver(&room{tell: func(ctx context.Context, _ *room, _ uint32) error {
		begun.Add(1)
		select {
		case <-time.After(d):
		case <-ctx.Done():
		case <-t.Context().Done():
		}
		return nil
	}}), begun
}

func tellMany(ctx context.Context, to api.Receiver, n uint32) error {
	for i := range n {
		if err := to.Tell(vat.OneWay(ctx), i, api.Sender{}); err != nil {
			return err
		}
	}
	return nil
}

// linkToSeat serves durable objects on the hosts, and returns a link to one on the first.
func linkToSeat(t *testing.T, sim *nodetest.Simulation, hosts []*vatwork.Node, by walletapi.Issuer, s seat, terms ...saved.Term) string {
	open := func(context.Context, api.Empty) (api.ReceiverServer, error) { return s, nil }
	last := hosts[len(hosts)-1]
	for _, node := range hosts {
		kind := saved.KindOf("seat", walletapi.Scripted(api.ReceiverMethods), open)
		_, err := saved.Serve(t.Context(), node, saved.ServeOptions{Shared: sim.Database(node)}, kind)
		noError(t, err)
	}
	time.Sleep(5 * time.Second)
	for key := 0; ; key++ {
		object, err := saved.Lookup[api.Receiver](t.Context(), last, "seat", fmt.Sprint(key))
		noError(t, err)
		at := vat.HostOf(last.Vat(), object)
		object.Release()
		if len(hosts) == 1 || at == hosts[0].Vat().ID() {
			link, err := by.SaveKey(t.Context(), "seat", fmt.Sprint(key), terms...)
			noError(t, err)
			return link
		}
	}
}

// TestStopWithMessagesForHolder stops a node that has sent messages to a holder's callback. It fails if and only if some are lost.
func TestStopWithMessagesForHolder(t *testing.T) {
	longtests.Extra(t)
	for _, each := range []time.Duration{time.Millisecond, 100 * time.Millisecond} {
		t.Run(each.String(), func(t *testing.T) {
			simulateLinks(t, func(t *testing.T, sim *nodetest.Simulation, open openIssuer) {
				host, app := sim.Start("host"), sim.Start("app")
				send := func(ctx context.Context, to api.Receiver) error { return tellMany(ctx, to, 50) }
				link := linkToSeat(t, sim, []*vatwork.Node{host, sim.Start("successor")}, open(host), seat{subscribe: send}, saved.Only(api.ReceiverMethods))
				callback, begun := slowReceiver(t, each)
				noError(t, saved.Live[api.Receiver](app, link).Subscribe(t.Context(), callback))
				err := host.Close()
				time.Sleep(10 * time.Second)
				if isComplete := begun.Load() == 50; isComplete != (err == nil) || err != nil && !strings.Contains(err.Error(), "holders of grants") {
					t.Errorf("%d of 50 messages have run, and Close() = %v", begun.Load(), err)
				}
			})
		})
	}
}

// TestStopWithHealthyHolder stops a node while a holder keeps up with a busy topic, and so always has values in flight.
func TestStopWithHealthyHolder(t *testing.T) {
	longtests.Extra(t)
	for _, name := range []string{"the object", "host", "feed", "feed, without a successor"} {
		at, _, isLast := strings.Cut(name, ",")
		t.Run("topic at "+name, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				host, app, hall := sim.Start("host"), sim.Start("app"), &room{isOneWay: true}
				sim.Start("feed")
				hosts := []*vatwork.Node{host}
				if !isLast {
					hosts = append(hosts, sim.Start("successor"))
				}
				s := seat{subscribe: hall.Subscribe}
				if at != "the object" {
					noError(t, vatwork.Publish(t.Context(), sim.Node(at), "hall", api.NewReceiver(hall)))
					s.subscribe = func(ctx context.Context, to api.Receiver) error {
						return vatwork.Find[api.Receiver](host, "hall").Subscribe(vat.Tail(ctx), to)
					}
				}
				callback, begun := slowReceiver(t, time.Millisecond)
				go saved.Live[api.Receiver](app, linkToSeat(t, sim, hosts, granter(t)(host), s)).Subscribe(t.Context(), callback)
				time.Sleep(3 * time.Second)
				sim.Degrade(0, 20*time.Millisecond)
				closed := make(chan error, 1)
				time.AfterFunc(time.Second, func() { closed <- host.Close() })
				for ; len(closed) == 0; time.Sleep(5 * time.Millisecond) {
					hall.news.Publish(1)
				}
				if err := <-closed; err != nil || begun.Load() == 0 {
					t.Errorf("Close() = %v after %d values, want nil after some", err, begun.Load())
				}
			})
		})
	}
}

// TestRevokeWithLostHolder revokes a link whose object has tail-called an outsider, which is then lost. The revocation waits for
// that outsider only if it isn't the holder.
func TestRevokeWithLostHolder(t *testing.T) {
	longtests.Extra(t)
	for _, lost := range []string{"holder", "holder behind a gateway", "holder behind a firewall", "worker"} {
		t.Run(lost, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				ctx, host, gateway := t.Context(), sim.Start("host"), sim.Start("gateway")
				var worker api.Receiver
				store := openLinks(t, host)
				link := linkToSeat(t, sim, []*vatwork.Node{host}, store, seat{subscribe: func(ctx context.Context, to api.Receiver) error {
					if lost == "worker" {
						to = worker
					}
					time.Sleep(time.Second) // for the callback's handoff
					return to.Tell(vat.Tail(ctx), 0, api.Sender{})
				}})
				client := sim.Dial("lost", func(c *vatwork.ClientConfig) {
					c.Nodes = []string{fmt.Sprintf("%s@%s", gateway.Vat().ID(), gateway.Vat().Addrs()[0])}
				})
				callback, begun := slowReceiver(t, time.Hour)
				var x api.Receiver
				switch lost {
				case "holder":
					x = saved.Live[api.Receiver](client, link)
				case "worker":
					register := func(_ context.Context, to api.Receiver) error { worker = to; return nil }
					noError(t, vatwork.Publish(ctx, host, "workers", api.NewReceiver(seat{subscribe: register})))
					noError(t, vatwork.Find[api.Receiver](client, "workers").Subscribe(ctx, callback))
					x, callback = dialLink(t, link), api.Receiver{}
				case "holder behind a firewall":
					sim.PartitionOneWay("lost", "host")
					fallthrough
				default:
					get := func(context.Context, string) (api.Receiver, error) {
						return saved.Live[api.Receiver](gateway, link), nil
					}
					noError(t, vatwork.Publish(ctx, gateway, "front", api.FrontFunc(get)))
					x = vatwork.Find[api.Front](client, "front").Get(ctx, "")
				}
				go x.Subscribe(ctx, callback)
				time.Sleep(30 * time.Second)
				if begun.Load() != 1 {
					t.Fatal("the tail call hasn't begun")
				}
				sim.Partition("lost")
				defer sim.Heal()
				soon, cancel := context.WithTimeout(ctx, 2*time.Second)
				defer cancel()
				if err := store.Revoke(soon, link); (err != nil) != (lost == "worker") {
					t.Errorf("Revoke() = %v", err)
				}
			})
		})
	}
}
