package handshakes

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// TestQueueVictim fills a queue of 4 slots, and lets newcomers take them.
func TestQueueVictim(t *testing.T) {
	const known = "10.0.0.1"
	for _, tt := range []struct {
		name string
		from []string // in order of arrival
		want []string // closed, as index and source
	}{
		{"one address", []string{"192.0.2.1", "192.0.2.1", "192.0.2.1", "192.0.2.1", "192.0.2.1", "192.0.2.1"}, []string{"0", "1"}},
		{"one address has most", []string{"192.0.2.1", "192.0.2.2", "192.0.2.2", "192.0.2.3", "192.0.2.4"}, []string{"1"}},
		{"one network has most", []string{"192.0.2.1", "198.51.100.1", "198.51.100.2", "203.0.113.1", "203.0.113.2"}, []string{"1"}},
		{"one site has most", []string{"2001:db8:1::1", "2001:db8:2:1::1", "2001:db8:2:2::1", "2001:db8:3::1", "2001:db8:4::1"}, []string{"1"}},
		{"known address keeps half", []string{known, known, "192.0.2.1", "192.0.2.2", "192.0.2.3"}, []string{"2"}},
		{"known address has more than half", []string{known, known, known, "192.0.2.1", "192.0.2.2"}, []string{"0"}},
		{"Unix sockets", []string{"", "", "", "", ""}, []string{"0"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				q := NewQueue(4)
				var closed []string
				for i, from := range tt.from {
					var src Source
					if from != "" {
						src = SourceOf(&net.TCPAddr{IP: net.ParseIP(from)}, nil)
					}
					src.known = from == known
					q.Enter(t.Context(), src, func() { closed = append(closed, string(rune('0'+i))) })
				}
				if !slices.Equal(closed, tt.want) {
					t.Errorf("closed = %v, want %v", closed, tt.want)
				}
			})
		})
	}
}

// TestQueueWaits makes newcomers wait for a free slot, for the end of grace, and for a finished
// connection.
func TestQueueWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := NewQueue(1)
		closed := 0
		enter := func() *Slot { return q.Enter(t.Context(), Source{}, func() { closed++ }) }
		start := time.Now()
		first := enter()
		go func() {
			time.Sleep(grace / 2)
			q.Leave(first)
		}()
		second := enter()
		if waited := time.Since(start); waited != grace/2 || closed != 0 {
			t.Errorf("waited %v and closed %d, want %v and 0", waited, closed, grace/2)
		}
		third := enter()
		if waited := time.Since(start); waited != grace/2+grace || closed != 1 {
			t.Errorf("waited until %v and closed %d, want %v and 1", waited, closed, grace/2+grace)
		}
		q.Leave(second) // no effect: its slot is taken
		q.Finish(third)
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if s := q.Enter(ctx, Source{}, func() {}); s != nil || closed != 1 {
			t.Errorf("enter = %v after %d were closed, want no slot while a connection waits for Accept", s, closed)
		}
		q.Leave(third)
		if len(q.slots) != 0 || len(q.sources) != 0 || q.known != 0 {
			t.Errorf("an empty queue has %d slots, %d sources, %d known", len(q.slots), len(q.sources), q.known)
		}
	})
}

// TestSourceOf expects addresses to be counted by the prefixes of one machine and of one site.
func TestSourceOf(t *testing.T) {
	for _, tt := range []struct{ address, machine, site string }{
		{"192.0.2.17", "192.0.2.17/32", "192.0.2.0/24"},
		{"::ffff:192.0.2.17", "192.0.2.17/32", "192.0.2.0/24"},
		{"2001:db8:1:2:3::4", "2001:db8:1:2::/64", "2001:db8:1::/48"},
	} {
		src := SourceOf(net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(tt.address), 4711)), nil)
		if address, network := src.address, src.network; address.String() != tt.machine || network.String() != tt.site {
			t.Errorf("prefixes of %s = %v, %v, want %s, %s", tt.address, address, network, tt.machine, tt.site)
		}
	}
	if src := SourceOf(&net.UnixAddr{Name: "@"}, nil); src != (Source{}) {
		t.Errorf("source of a Unix socket = %v, want none", src)
	}
}

// TestQueueKeepsOldestAdmissions lets newcomers into a queue whose connections all wait for their admission.
func TestQueueKeepsOldestAdmissions(t *testing.T) {
	for slots, kept := range map[int]int{1: 0, 2: 1, 4: 1, 32: 8} {
		synctest.Test(t, func(t *testing.T) {
			q, oldestClosed := NewQueue(slots), slots
			for i := range 3 * slots {
				q.BeginAdmission(q.Enter(t.Context(), Source{}, func() { oldestClosed = min(oldestClosed, i) }))
			}
			if oldestClosed != kept {
				t.Errorf("with %d slots, the oldest %d connections were kept, want %d", slots, oldestClosed, kept)
			}
		})
	}
}
