package node

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/rpc"

	"github.com/vatwork/vatwork"
	api "github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/nodefixture"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// mustGet returns x, or ends the test binary if err is set.
func mustGet[T any](x T, err error) T {
	if err != nil {
		panic(err)
	}
	return x
}

// startLobby starts a game node with a greeter, and a lobby that hands the greeter to any program as "seat".
func startLobby(t *testing.T, change ...func(*vatwork.Config)) (lobby, game *vatwork.Node) {
	lobby, _ = start(t, configure(t, "lobby", withPage))
	game, _ = start(t, configure(t, "game", append(change, joining(lobby))...))
	if err := vatwork.Publish(t.Context(), game, "greeter", api.NewGreeter(named("game"))); err != nil {
		t.Fatal(err)
	}
	if err := vatwork.Ready(t.Context(), vatwork.Find[api.Greeter](lobby, "greeter")); err != nil {
		t.Fatal(err)
	}
	seat := mustGet(vatwork.Lookup[api.Greeter](t.Context(), lobby, "greeter"))
	vatwork.PublishFor(lobby, "seat", func(context.Context, transport.VatID) (api.Greeter, error) { return seat, seat.Resolve(t.Context()) })
	return lobby, game
}

// A player is a program outside the cluster that can also write frames of its own to the game node.
type player struct {
	*vat.Vat
	key  *transport.Identity
	seat api.Greeter

	mu      sync.Mutex
	conn    transport.Conn // to the game node
	accept  []byte         // the frame with which it has picked up the seat
	answers chan string    // the game node's exceptions and Aborts, or "results", for question forgedID
}

const forgedID = 99

// A sharedConn lets a test write frames beside the vat.
type sharedConn struct {
	transport.Conn
	writing sync.Mutex
}

func (c *sharedConn) WriteFrames(frames [][]byte) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	return c.Conn.WriteFrames(frames)
}

// newPlayer starts a player that listens at address, which may be empty, and offers its seat to others.
func newPlayer(t *testing.T, lobby *vatwork.Node, address string) *player {
	p := &player{key: mustGet(transport.NewIdentity()), answers: make(chan string, 10)}
	network := mustGet(transport.ListenTLS(address, p.key, transport.Config{Wrap: func(c transport.Conn) transport.Conn {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.conn = &sharedConn{Conn: c}
		return p.conn
	}}))
	p.Vat = mustGet(vat.New(vat.Config{Network: network, Tap: p.tap, OfferFor: func(transport.VatID) ref.Object { return p.seat }}))
	t.Cleanup(func() { kernel.Of(p.Vat).Abort() })
	directory := names.Directory(p.Bootstrap(t.Context(), lobby.Vat().ID(), lobby.Vat().Addrs()...))
	defer directory.Release()
	p.seat = mustGet(names.Lookup[api.Greeter](t.Context(), directory, "seat"))
	if got, err := p.seat.Greet(t.Context(), ""); got != "game" || err != nil {
		t.Fatalf("Greet() = %q, %v", got, err)
	}
	if err := p.seat.Resolve(t.Context()); err != nil {
		t.Fatal(err)
	}
	return p
}

func (p *player) tap(e vat.TapEvent) {
	switch m := e.Message; m.Which() {
	case rpc.Message_Which_accept:
		p.mu.Lock()
		defer p.mu.Unlock()
		p.accept = mustGet(m.Message().Marshal())
	case rpc.Message_Which_abort:
		if !e.Out {
			p.answers <- mustGet(mustGet(m.Abort()).Reason())
		}
	case rpc.Message_Which_return:
		switch r := mustGet(m.Return()); {
		case r.AnswerId() != forgedID:
		case r.Which() == rpc.Return_Which_exception:
			p.answers <- mustGet(mustGet(r.Exception()).Reason())
		default:
			p.answers <- "results"
		}
	}
}

// send writes a message to the game node, and returns the answer.
func (p *player) send(t *testing.T, m *capnp.Message) string {
	p.mu.Lock()
	conn := p.conn
	p.mu.Unlock()
	if err := conn.WriteFrames([][]byte{mustGet(m.Marshal())}); err != nil {
		t.Fatal(err)
	}
	return <-p.answers
}

// replayed returns the Accept of p with a new question id.
func (p *player) replayed() *capnp.Message {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := mustGet(capnp.Unmarshal(p.accept))
	mustGet(mustGet(rpc.ReadRootMessage(m)).Accept()).SetQuestionId(forgedID)
	return m
}

// TestIntroducedGuest hands a seat to programs that the game node doesn't know. They call it directly, and get nothing else.
func TestIntroducedGuest(t *testing.T) {
	lobby, game := startLobby(t)
	wantRefusal := func(what, got, want string) {
		t.Helper()
		if !strings.Contains(got, want) {
			t.Errorf("%s: the game node says %q, want %q", what, got, want)
		}
	}
	p, other, third := newPlayer(t, lobby, ""), newPlayer(t, lobby, ""), newPlayer(t, lobby, "")
	if host := vat.HostOf(p.Vat, p.seat); host != game.Vat().ID() {
		t.Fatalf("the player's calls go to %s, want the game node", host)
	}
	directory := names.Directory(p.Bootstrap(t.Context(), game.Vat().ID()))
	defer directory.Release()
	for _, name := range []string{"greeter", "seat", "saved/game"} {
		_, err := names.Lookup[api.Greeter](t.Context(), directory, name)
		wantRefusal("the name "+name, fmt.Sprint(err), "finds no names")
	}
	for _, err := range names.Watch(t.Context(), directory, "greeter") {
		if !capnp.IsUnimplemented(err) {
			t.Errorf("watching a name = %v, want that it is unimplemented", err)
		}
		break
	}

	fixture.Until(t, func() bool { return game.Vat().Tables().Provisions == 0 })
	wantRefusal("its own introduction again", p.send(t, p.replayed()), "withdrawn")
	wantRefusal("the introduction of another player", other.send(t, p.replayed()), "withdrawn")
	m, seg := capnp.NewSingleSegmentMessage(nil)
	call := mustGet(mustGet(rpc.NewRootMessage(seg)).NewCall())
	call.SetQuestionId(forgedID)
	mustGet(call.NewTarget()).SetImportedCap(1)
	wantRefusal("another object", third.send(t, m), "export 1, which does not exist")

	kernel.Of(p.Vat).Abort()
	again := mustGet(vat.New(vat.Config{Network: mustGet(transport.ListenTLS("", p.key, transport.Config{}))}))
	defer kernel.Of(again).Abort()
	err := vat.Bootstrap[api.Greeter](t.Context(), again, game.Vat().ID(), game.Vat().Addrs()...).Resolve(t.Context())
	if err == nil || !strings.Contains(err.Error(), "not admitted") {
		t.Errorf("connecting again without an introduction = %v", err)
	}
}

// TestIntroducedAreProxied keeps the player out: by the setting, or because all places for guests are taken. The lobby shows why.
func TestIntroducedAreProxied(t *testing.T) {
	for name, tt := range map[string]struct {
		change func(*vatwork.Config)
		before int    // players
		why    string // as the player learns it, if it has to dial the host
		shown  string
	}{
		"RefuseIntroduced": {func(c *vatwork.Config) { c.RefuseIntroduced = true }, 0, "", "admits no introduced peers"},
		"no place": {
			func(c *vatwork.Config) { c.Limits.Sessions = 8 }, 2, "2 programs are connected by introduction", "could not connect to the host",
		},
	} {
		t.Run(name, func(t *testing.T) {
			lobby, _ := startLobby(t, tt.change)
			for range tt.before {
				newPlayer(t, lobby, "")
			}
			p := newPlayer(t, lobby, "")
			mustGet(p.seat.Greet(t.Context(), ""))
			if host := vat.HostOf(p.Vat, p.seat); host != lobby.Vat().ID() {
				t.Errorf("the player's calls go to %s, want the lobby", host)
			}
			for _, x := range p.Proxied() {
				if (x.Calls > 0) != (x.Reason == "refused" && tt.why != "") || x.Calls > 0 && !strings.Contains(x.Err.Error(), tt.why) {
					t.Errorf("the player has counted %+v", x)
				}
			}
			followPage(t, lobby, "/handoffs", "Proxied calls", tt.shown, "→ lobby → game")
		})
	}
}

// TestOnlyMembersIntroduce lets a guest pass on a reference. Its recipient must stay outside.
func TestOnlyMembersIntroduce(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	lobby, game := startLobby(t)
	p := newPlayer(t, lobby, "127.0.0.1:0")
	if host := vat.HostOf(p.Vat, p.seat); host != game.Vat().ID() {
		t.Fatalf("the player's calls go to %s, want the game node", host)
	}
	v := mustGet(vat.New(vat.Config{Network: mustGet(transport.ListenTLS("", mustGet(transport.NewIdentity()), transport.Config{}))}))
	defer kernel.Of(v).Abort()
	seat := vat.Bootstrap[api.Greeter](t.Context(), v, p.ID(), p.Addrs()...)
	if err := seat.Resolve(t.Context()); err != nil {
		t.Fatal(err)
	}
	mustGet(seat.Greet(t.Context(), ""))
	if host := vat.HostOf(v, seat); host != p.ID() {
		t.Errorf("the friend's calls go to %s, want the player", host)
	}
}

// TestCallbackGoesDirect passes the callback of a program without an address to the game node, which calls it through the
// lobby. The program connects to the game node to answer, and then the callback no longer needs the lobby.
func TestCallbackGoesDirect(t *testing.T) {
	lobby, game := startLobby(t)
	got := make(chan ticker.Subscriber, 1)
	if err := vatwork.Publish(t.Context(), game, "ticker", ticker.TickerFunc(func(_ context.Context, s ticker.Subscriber) error { got <- s; return nil })); err != nil {
		t.Fatal(err)
	}
	front := ticker.TickerFunc(vatwork.Find[ticker.Ticker](lobby, "ticker").Subscribe)
	vatwork.PublishFor(lobby, "ticker", func(context.Context, transport.VatID) (ticker.Ticker, error) { return front, nil })
	c := mustGet(vatwork.Dial(t.Context(), vatwork.ClientConfig{Nodes: []string{addressOf(lobby)}}))
	defer c.Close()
	var prices []uint32
	if err := vatwork.Find[ticker.Ticker](c, "ticker").Subscribe(t.Context(), ticker.SubscriberFunc(func(_ context.Context, price uint32) error {
		prices = append(prices, price)
		return nil
	})); err != nil {
		t.Fatal(err)
	}
	callback := <-got
	update := func(price uint32) {
		t.Helper()
		if err := callback.Update(t.Context(), price); err != nil {
			t.Fatalf("Update(%d) = %v", price, err)
		}
	}
	update(1)
	fixture.Until(t, func() bool { return vat.HostOf(game.Vat(), callback) == c.Vat().ID() })
	if err := lobby.Close(); err != nil {
		t.Fatal(err)
	}
	update(2)
	if len(prices) != 2 {
		t.Errorf("the program has got %v", prices)
	}
}

// TestRemovedIsNoGuest removes a client from one node's allowlist after the other. The second node must not get it back into
// the first one, where it would keep its references.
func TestRemovedIsNoGuest(t *testing.T) {
	key, list := nodefixture.NewKey(t), filepath.Join(t.TempDir(), "allow")
	writeFile(t, list, string(key.ID())+"\n")
	lobby, _ := start(t, configure(t, "lobby", allowing(list)))
	game, _ := start(t, configure(t, "game", allowing(list), joining(lobby)))
	if err := vatwork.Publish(t.Context(), game, "greeter", api.NewGreeter(named("game"))); err != nil {
		t.Fatal(err)
	}
	writeFile(t, list, string(nodefixture.NewKey(t).ID())+"\n")
	if err := game.Reload(); err != nil {
		t.Fatal(err)
	}
	directory := names.Directory(nodefixture.NewClient(t, key).Bootstrap(t.Context(), lobby.Vat().ID(), lobby.Vat().Addrs()...))
	defer directory.Release()
	greeter := mustGet(names.Lookup[api.Greeter](t.Context(), directory, "greeter"))
	mustGet(greeter.Greet(t.Context(), ""))
	if err := lobby.Reload(); err != nil {
		t.Fatal(err)
	}
	if _, err := greeter.Greet(t.Context(), ""); err == nil {
		t.Error("the client can still call the greeter")
	}
}
