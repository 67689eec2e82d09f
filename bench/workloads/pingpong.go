package workloads

import (
	"context"
	"fmt"
	"math/rand/v2"

	"github.com/asynkron/protoactor-go/actor"
	"google.golang.org/protobuf/types/known/emptypb"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/vatwork/vatwork/bench/workloads/api"
	"github.com/vatwork/vatwork/vat"
)

// A match is ping-pong between two processes. Each player in the second pings a random partner in the first, and waits for the pong.
type match struct {
	pairs, pings int
	passesSelf   bool // A ping has its player's reference, and otherwise its number.
}

func pingPongOf(m match) Workload {
	by := map[bool]string{false: "numbers", true: "references"}[m.passesSelf]
	name := fmt.Sprintf("ping-pong of %s actors with %s, a message", withCommas(2*m.pairs), by)
	return Workload{Name: name, Units: 2 * m.pairs * m.pings, IsRemote: true, prepare: func(s system, host string) Part {
		if host == "" {
			addr, _ := s.topic()
			return Part{addr, func() {}}
		}
		start, results := s.pingPong(host, m), expect(m.pairs, m.pairs*m.pings)
		return Part{run: func() { start(); results() }}
	}}
}

// A player counts its pings. P is the type of references to partners.
type player[P any] struct {
	match
	partners     []P
	number, sent int64
}

// next returns the partner for the next ping, or reports the player's result.
func (p *player[P]) next() (partner P, ok bool) {
	if p.sent == int64(p.pings) {
		finish(p.sent)
		return partner, false
	}
	p.sent++
	return p.partners[rand.IntN(len(p.partners))], true
}

// Vatwork

type vatPlayer struct {
	player[api.Partner]
	self api.Sink
}

func (p *vatPlayer) Receive(ctx context.Context, _ int64) error {
	switch to, ok := p.next(); {
	case !ok:
		return nil
	case p.passesSelf:
		return to.PingFrom(vat.OneWay(ctx), p.self)
	default:
		return to.Ping(vat.OneWay(ctx), p.number)
	}
}

type partner struct{ *host }

func (p partner) Ping(ctx context.Context, player int64) error {
	return p.PingFrom(ctx, p.receivers[player])
}

func (partner) PingFrom(ctx context.Context, player api.Sink) error {
	return player.Receive(vat.OneWay(ctx), 0)
}

func (h *host) Pair(_ context.Context, player api.Sink) (api.Partner, error) {
	h.receivers = append(h.receivers, player)
	return vat.Spawn[api.Partner](h.system.vat, api.PartnerMethods, func() api.PartnerServer { return partner{h} })
}

func (s *vatwork) pingPong(address string, m match) func() {
	other, players, partners := api.Host(s.feedAt(address)), make([]api.Sink, m.pairs), make([]api.Partner, m.pairs)
	for i := range players {
		players[i] = spawn(s.vat, api.SinkMethods, func(self api.Sink) api.SinkServer {
			return &vatPlayer{player[api.Partner]{match: m, partners: partners, number: int64(i)}, self}
		})
		partners[i] = other.Pair(background, players[i])
		check(partners[i].Resolve(background))
	}
	return func() {
		for _, p := range players {
			check(p.Receive(oneWay, 0))
		}
	}
}

// protoactor-go

type protoPlayer struct{ player[*actor.PID] }

func (p *protoPlayer) Receive(ctx actor.Context) {
	if _, isPong := ctx.Message().(*emptypb.Empty); !isPong {
		return
	}
	switch to, ok := p.next(); {
	case !ok:
	case p.passesSelf:
		ctx.Request(to, new(emptypb.Empty))
	default:
		ctx.Send(to, wrapperspb.Int64(p.number))
	}
}

// A protoCourt spawns a partner for each player.
type protoCourt struct{ players []*actor.PID }

func (c *protoCourt) Receive(ctx actor.Context) {
	if player, ok := ctx.Message().(*actor.PID); ok {
		c.players = append(c.players, player)
		ctx.Respond(ctx.Spawn(actor.PropsFromFunc(c.partner)))
	}
}

func (c *protoCourt) partner(ctx actor.Context) {
	switch m := ctx.Message().(type) {
	case *emptypb.Empty:
		ctx.Respond(m)
	case *wrapperspb.Int64Value:
		ctx.Send(c.players[m.Value], new(emptypb.Empty))
	}
}

func (s proto) pingPong(address string, m match) func() {
	players, partners := make([]*actor.PID, m.pairs), make([]*actor.PID, m.pairs)
	for i := range players {
		players[i] = s.spawn(&protoPlayer{player[*actor.PID]{match: m, partners: partners, number: int64(i)}})
		partners[i] = s.ask(actor.NewPID(address, "court"), players[i]).(*actor.PID)
	}
	return func() {
		for _, p := range players {
			s.Send(p, new(emptypb.Empty))
		}
	}
}
