package crowd

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

var viewerCount = flag.Int("viewers", 10000, "number of viewers in the long variant of TestWaysBack")

// A viewer follows one room's announcements in a simulation.
type viewer struct {
	id     uint32
	front  *front
	link   string
	client func(*vatwork.ClientConfig)
	heard  atomic.Uint32
}

// A front is a node that hosts no rooms.
type front struct {
	*vatwork.Node
	mirroring sync.Once
	mirror    atomic.Pointer[vat.Topic[uint32]]
}

func (v *viewer) Show(_ context.Context, announcement uint32) error {
	v.heard.Store(announcement)
	return nil
}

func (f *front) room() Room { return rooms.At(f.Node, "hot") }

func (v *viewer) watch(ctx context.Context, seat Seat) error {
	return vat.Retry(ctx, func() error { return seat.Watch(ctx, NewScreen(v)) })
}

// waysBack has the manual's ways to outlast a move. Each runs until ctx is done.
var waysBack = map[string]func(context.Context, *viewer) error{
	"At": func(ctx context.Context, v *viewer) error { return v.watch(ctx, Seat(v.front.room())) },
	"Live": func(ctx context.Context, v *viewer) error {
		return v.watch(ctx, saved.Live[Seat](v.front.Node, v.link))
	},
	"Restore": func(ctx context.Context, v *viewer) error {
		return vat.Retry(ctx, func() error {
			seat, err := saved.Restore[Seat](ctx, v.front.Node, v.link)
			if err != nil {
				return err
			}
			defer seat.Release()
			return seat.Watch(ctx, NewScreen(v))
		})
	},
	"Dial": func(ctx context.Context, v *viewer) error {
		seat, client, err := saved.Dial[Seat](ctx, v.link, v.client)
		if err != nil {
			return err
		}
		defer client.Close()
		return v.watch(ctx, seat)
	},
	// Each attempt repeats the keyed call, which must still count once.
	"RetryWithKey": func(ctx context.Context, v *viewer) error {
		return vat.RetryWithKey(ctx, func(keyed context.Context) error {
			if err := v.front.room().Cheer(keyed, v.id, 0); err != nil {
				return err
			}
			return v.front.room().Watch(ctx, NewScreen(v))
		})
	},
	"feed": func(ctx context.Context, v *viewer) error {
		for event, err := range saved.FollowKey(ctx, v.front.Node, rooms.Name(), "hot", "") {
			var s RoomState
			if err != nil {
				return err
			}
			if err := event.Read(&s); err != nil {
				return err
			}
			v.heard.Store(s.Announcement)
		}
		return errors.New("the feed has ended")
	},
	"mirror": func(ctx context.Context, v *viewer) error {
		v.front.mirroring.Do(func() { v.front.startMirror(ctx) })
		return vat.Retry(ctx, func() error { return v.front.mirror.Load().SubscribeOneWay(ctx, NewScreen(v).Show) })
	},
	// A page's loop has no jitter, and its node passes the calls on.
	"loop": func(ctx context.Context, v *viewer) error {
		seat := saved.Live[Seat](v.front.Node, v.link)
		for {
			err := seat.Watch(ctx, NewScreen(v))
			if !clock.Sleep(ctx, time.Second) {
				return err
			}
		}
	},
}

// startMirror copies the announcements to a local topic, and replaces that with each new subscription.
func (f *front) startMirror(ctx context.Context) {
	f.mirror.Store(&vat.Topic[uint32]{Keep: 1})
	go vat.Retry(ctx, func() error {
		local := f.mirror.Load()
		err := f.room().Watch(ctx, ScreenFunc(func(_ context.Context, announcement uint32) error {
			local.Publish(announcement)
			return nil
		}))
		f.mirror.Swap(&vat.Topic[uint32]{Keep: 1}).Close(err)
		return err
	})
}

// TestWaysBack stops a room's node, and kills the next one. The room has up to ten times as many viewers as fit into its
// mailbox, and takes 200 ms to open. All of them must come back both times.
func TestWaysBack(t *testing.T) {
	for name, follow := range waysBack {
		t.Run(name, func(t *testing.T) {
			if name != "Live" && name != "RetryWithKey" {
				longtests.Extra(t)
			}
			count := *viewerCount
			if name == "Dial" || name == "feed" { // A vat or a poll for each viewer is too much for one process.
				count /= 4
			}
			nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) { testWayBack(t, sim, longtests.Pick(80, count), follow) })
		})
	}
}

func testWayBack(t *testing.T, sim *nodetest.Simulation, count int, follow func(context.Context, *viewer) error) {
	open := func(ctx context.Context, s RoomState) (RoomServer, error) {
		time.Sleep(200 * time.Millisecond)
		return openRoom(ctx, s)
	}
	var hosts []string
	for _, name := range []string{"a", "b", "c", "d"} { // Two are left, because a node admits only 8,192 guests.
		node := sim.Start(name)
		options := saved.ServeOptions{Shared: sim.Database(node), Admission: actors.Admission{Calls: longtests.Pick(8, 0)}}
		_, err := saved.Serve(t.Context(), node, options, saved.Implement(rooms, RoomMethods, open))
		check(t, err)
		hosts = append(hosts, fmt.Sprint(node.Vat().ID(), "@", node.Vat().Addrs()[0]))
	}
	fronts := []*front{{Node: sim.Start("front1")}, {Node: sim.Start("front2")}}
	time.Sleep(10 * time.Second)

	var following sync.WaitGroup
	defer following.Wait()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	room, viewers := fronts[0].room(), make([]*viewer, count)
	ended := make(chan error, len(viewers))
	var link string
	for i := range viewers {
		if i%10 == 0 {
			var err error
			link, err = room.Invite(ctx, uint32(i))
			check(t, err)
		}
		viewers[i] = &viewer{id: uint32(i), front: fronts[i%2], link: link, client: func(c *vatwork.ClientConfig) { c.Nodes = hosts }}
	}
	for _, v := range viewers {
		following.Go(func() { ended <- follow(ctx, v) })
		time.Sleep(longtests.Pick(20*time.Millisecond, time.Millisecond))
	}

	for i, takeDown := range []func(*vatwork.Node){func(*vatwork.Node) {}, func(n *vatwork.Node) { check(t, n.Close()) }, sim.Kill} {
		host, err := room.Host(ctx)
		check(t, err)
		began, announcement := time.Now(), uint32(i+1)
		takeDown(sim.Node(host))
		check(t, insist(ctx, func() error { return room.Announce(ctx, announcement) }))
		for _, v := range viewers {
			for v.heard.Load() < announcement {
				time.Sleep(100 * time.Millisecond)
				if len(ended) > 0 {
					t.Fatalf("after %d moves, %d viewers have given up, the first with: %v", i, len(ended), <-ended)
				}
				if time.Since(began) > 2*time.Minute {
					t.Fatalf("after %d moves, viewer %d hears nothing", i, v.id)
				}
			}
		}
		t.Logf("after %d moves, %d viewers hear the room within %v", i, len(viewers), time.Since(began).Round(100*time.Millisecond))
		time.Sleep(6 * time.Second) // vat.Retry counts its attempts anew.
	}
	all, err := room.Tallies(ctx)
	check(t, err)
	for _, tally := range all {
		if tally.Runs[0] != 1 {
			t.Fatalf("the call of viewer %d counts %d times", tally.Person, tally.Runs[0])
		}
	}
}
