package ops

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/nodetest"
)

const bytesSent, bytesReceived = "vatwork_network_bytes_total direction=sent", "vatwork_network_bytes_total direction=received"

// A client sends four calls of 1 MB to a host. They count at the client's node only if that has to proxy them, and the counts outlast the sessions.
func TestBytesShowWhatHandoffsSave(t *testing.T) {
	const mb = 1e6
	for route, proxied := range map[string]int{"direct": 0, "proxied": 4, "control socket": 4} {
		t.Run(route, func(t *testing.T) {
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
				var data string
				gateway := sim.Start("gateway", withMetrics, func(c *vatwork.Config) { data = c.Data })
				client := sim.Dial("client", func(c *vatwork.ClientConfig) {
					if route == "control socket" {
						c.Data, c.Nodes, c.Key = data, nil, ""
					}
				})
				host := sim.Start("host", withMetrics)
				if route == "proxied" {
					sim.PartitionOneWay("client", "host")
				}
				idle.serveAs(t, sim, "plain", host, host)
				x := vatwork.Find[greeting.Greeter](client, "plain")
				check(t, call(x, "", time.Minute))
				time.Sleep(time.Second)
				for range 4 {
					check(t, call(x, strings.Repeat("x", mb), time.Minute))
				}
				check(t, client.Close())
				atHost := scrape(t, host)
				check(t, host.Close())
				time.Sleep(time.Minute)
				atGateway := scrape(t, gateway)
				if open := atGateway.sum("vatwork_sessions"); open > 0 {
					t.Fatalf("the gateway still has %v sessions", open)
				}
				for _, c := range []struct {
					what   string
					bytes  float64
					wantMB int
				}{
					{"the gateway has sent", atGateway[bytesSent], proxied}, {"the gateway has received", atGateway[bytesReceived], proxied},
					{"the host has sent", atHost[bytesSent], 0}, {"the host has received", atHost[bytesReceived], 4},
				} {
					if overhead := c.bytes - float64(c.wantMB*mb); overhead <= 0 || overhead > mb/10 {
						t.Errorf("%s %.0f bytes, want a little over %d MB", c.what, c.bytes, c.wantMB)
					}
				}
			})
		})
	}
}

// On real sockets, a node receives exactly the bytes that its only peer sends, however the writes are split and joined.
func TestBytesAgreeAtBothEnds(t *testing.T) {
	nodes, anyPort := nodetest.New(t), func(c *vatwork.Config) { c.Metrics = "127.0.0.1:0" }
	a, b := nodes.Start("a", anyPort), nodes.Start("b", anyPort)
	x := idle.serveAs(t, nil, "plain", b, a)
	for _, size := range []int{0, 100, 100_000, 10_000_000} {
		check(t, call(x, strings.Repeat("x", size), time.Minute))
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for ; ; time.Sleep(10 * time.Millisecond) { // until nothing is in transit
		atA, atB := scrape(t, a), scrape(t, b)
		if atA[bytesSent] > 10_100_100 && atA[bytesSent] == atB[bytesReceived] && atB[bytesSent] == atA[bytesReceived] {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("a has sent %.0f and received %.0f, b has sent %.0f and received %.0f", atA[bytesSent], atA[bytesReceived], atB[bytesSent], atB[bytesReceived])
		}
	}
}
