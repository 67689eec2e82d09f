package flood

import (
	"net"
	"runtime"
	"testing"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/base/twoparty"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A peer asks for the bootstrap capability again and again, and releases none.
func TestBootstrapsKept(t *testing.T) {
	const times, batch = 1 << 17, 64
	made := func() capnp.Client { return capnp.Client(testapi.Probe_ServerToClient(&target{})) }
	for i, tt := range []struct {
		name     string
		isLevel1 bool
		cfg      vat.Config
	}{
		{name: "one for all"},
		{name: "one for each peer", cfg: vat.Config{BootstrapFor: func(transport.VatID) capnp.Client { return made() }}},
		{name: "one for all, level 1", isLevel1: true},
		{name: "one for each peer, level 1", isLevel1: true, cfg: vat.Config{BootstrapFor: func(transport.VatID) capnp.Client { return made() }}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			longtests.Half(t, i/2, i%2)
			if tt.cfg.BootstrapFor == nil {
				tt.cfg.Bootstrap = made()
			}
			tt.cfg.Network = must(transport.ListenPlain("127.0.0.1:0", "carol", transport.Config{}))
			carol := must(vat.New(tt.cfg))
			defer kernel.Of(carol).Abort()
			var p *peer
			if tt.isLevel1 {
				l := must(net.Listen("tcp", "127.0.0.1:0"))
				defer l.Close()
				go carol.ServeTwoParty(l)
				p = newPeer(t, "mallory", transport.TwoPartyConn(twoparty.NewPeer(must(net.Dial("tcp", l.Addr().String()))), transport.Config{}))
			} else {
				network := must(transport.ListenPlain("", "mallory", transport.Config{}))
				defer network.Close()
				p = dial(t, network, "mallory", carol.ID(), carol.Addrs())
			}
			defer p.hangUp()
			p.start()
			goroutines, memory := runtime.NumGoroutine(), inUse()
			var messages [][]byte
			for id := range uint32(batch) {
				messages = append(messages, bootstrap(id), finishAndKeep(id))
			}
			for range times / batch {
				p.send(messages...)
			}
			p.want("return results", times+1)
			p.served()
			if n := runtime.NumGoroutine() - goroutines; n > 10 {
				t.Errorf("%d bootstraps cost %d goroutines", times, n)
			}
			if n := (inUse() - memory) >> 20; n > 8 {
				t.Errorf("%d bootstraps cost %d MiB", times, n)
			}
		})
	}
}
