package main

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/game/gameapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
)

// TestChaos has each player race to the goal alone, while nodes crash and the network fails. Players who lose their
// seat ask the lobby again. No move counts twice, and everybody wins in the end.
func TestChaos(t *testing.T) {
	longtests.Extra(t)
	longtests.QuickSeeds(t, 2)
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		for _, name := range []string{"one", "two"} {
			sim.Deploy(name, func(ctx context.Context, node *vatwork.Node) error {
				return vatwork.Publish(ctx, node, "arena", gameapi.NewArena(arena{node.Vat(), name}), vatwork.InGroup())
			})
		}
		sim.Deploy("hall", publishLobby)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
		defer cancel()
		var players sync.WaitGroup
		for _, name := range []string{"ann", "bob"} {
			lobby := vatwork.Find[gameapi.Lobby](sim.Dial(name), "lobby")
			players.Go(func() {
				for err := race(ctx, t, lobby, name); err != nil; err = race(ctx, t, lobby, name) {
					if time.Sleep(time.Second); ctx.Err() != nil {
						t.Errorf("%s never wins: %v", name, err)
						return
					}
				}
			})
		}
		sim.Chaos(15 * time.Second)
		players.Wait()
	})
}

// race joins the player's match, and moves one step each second up to the goal.
func race(ctx context.Context, t *testing.T, lobby gameapi.Lobby, name string) error {
	match := lobby.Match(ctx, name)
	defer match.Release()
	seat := match.Join(ctx, name, gameapi.PlayerFunc(func(context.Context, string) error { return nil }))
	for last := uint8(0); last < goal; time.Sleep(time.Second) {
		total, err := seat.Move(ctx, 1)
		if err != nil {
			return err
		}
		if last > 0 && total != last+1 {
			t.Errorf("%s moves from %d to %d", name, last, total)
		}
		last = total
	}
	return nil
}
