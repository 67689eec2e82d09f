package transport

import (
	"errors"
	"math"
	"net"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/vatwork/vatwork/internal/base/twoparty"
)

// probing has the options of a socket for probes, in seconds.
type probing struct{ on, idle, interval, count, giveUp int }

func probingOf(t *testing.T, c net.Conn) (p probing) {
	t.Helper()
	if s, ok := c.(interface{ NetConn() net.Conn }); ok {
		c = s.NetConn()
	}
	raw := must(c.(syscall.Conn).SyscallConn())
	err := raw.Control(func(fd uintptr) {
		p.on = must(syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_KEEPALIVE))
		p.idle = must(syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_KEEPIDLE))
		p.interval = must(syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_KEEPINTVL))
		p.count = must(syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_KEEPCNT))
		p.giveUp = must(syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)) / 1000
	})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// TestResend looks at the longest pause before bytes are sent again.
func TestResend(t *testing.T) {
	dialed, accepted := connect(t, listenTLS(t, Config{}), listenTLS(t, Config{}))
	// Without probes there is no timeout of ours, and short pauses would use up the system's attempts in half a minute.
	unprobed, _ := connect(t, listenTLS(t, Config{Limits: Limits{KeepAlive: -1}}), listenTLS(t, Config{}))
	for name, c := range map[string]Conn{"dialed": dialed, "accepted": accepted, "unprobed": unprobed} {
		sock := c.(*streamConn).stream.(interface{ NetConn() net.Conn }).NetConn().(syscall.Conn)
		err := must(sock.SyscallConn()).Control(func(fd uintptr) {
			pause, err := unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_RTO_MAX_MS)
			if errors.Is(err, unix.ENOPROTOOPT) {
				t.Skip("skipped: Linux before 6.15 has no such option")
			}
			if got := time.Duration(pause) * time.Millisecond; (got == maxResend) == (c == unprobed) || err != nil {
				t.Errorf("%s: %v, %v, want %v only with probes", name, got, err, maxResend)
			}
		})
		if err != nil {
			t.Error(err)
		}
	}
}

func TestKeepAlive(t *testing.T) {
	tests := []struct {
		name  string
		every time.Duration
		want  probing
	}{
		{"default", 0, probing{1, 15, 15, 3, 60}},
		{"configured", 40 * time.Second, probing{1, 40, 40, 3, 160}},
		{"a day", 24 * time.Hour, probing{1, 32400, 32400, 3, 129600}},
		{"forever", math.MaxInt64, probing{1, 32400, 32400, 3, 129600}},
		{"off", -1, probing{on: 0}},
	}
	check := func(t *testing.T, what string, c net.Conn, want probing) {
		got := probingOf(t, c)
		if want.on == 0 {
			got = probing{on: got.on, giveUp: got.giveUp} // The system chooses the rest.
		}
		if got != want {
			t.Errorf("%s: %+v, want %+v", what, got, want)
		}
	}
	for _, test := range tests {
		cfg := Config{Limits: Limits{KeepAlive: test.every}}
		for kind, listen := range map[string]func(name string) Network{
			"TLS":   func(string) Network { return listenTLS(t, cfg) },
			"plain": func(name string) Network { return listenPlain(t, name, cfg) },
		} {
			t.Run(test.name+"/"+kind, func(t *testing.T) {
				dialed, accepted := connect(t, listen("alice"), listen("bob"))
				check(t, "dialed", dialed.(*streamConn).stream.(net.Conn), test.want)
				check(t, "accepted", accepted.(*streamConn).stream.(net.Conn), test.want)
			})
		}
		t.Run(test.name+"/two-party", func(t *testing.T) {
			l := must(net.Listen("tcp", "127.0.0.1:0"))
			defer l.Close()
			there := must(net.Dial("tcp", l.Addr().String()))
			defer there.Close()
			here := must(l.Accept())
			c := TwoPartyConn(twoparty.NewPeer(here), cfg)
			defer c.Close()
			check(t, "accepted", here, test.want)
		})
	}
}

// TestResendPause adds up Linux's 15 attempts while the machine's own link is down, for each moment at which the check can come.
func TestResendPause(t *testing.T) {
	for _, giveUp := range []time.Duration{20 * time.Second, time.Minute, 5 * time.Minute} {
		for check := time.Duration(0); check < ownLinkCheck; check += 100 * time.Millisecond {
			now, limit, nextCheck := time.Duration(0), maxResend, check
			for attempts := range uint8(16) {
				now += min(200*time.Millisecond<<attempts, limit)
				for ; nextCheck < now; nextCheck += ownLinkCheck {
					limit = resendPause(attempts, giveUp)
				}
				if now <= 10*time.Second && limit != maxResend {
					t.Errorf("after %v, the pause is %v, want %v", now, limit, maxResend)
				}
			}
			if now < giveUp {
				t.Errorf("with the first check after %v, Linux gives up after %v, want %v", check, now, giveUp)
			}
		}
	}
}
