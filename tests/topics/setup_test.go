package topics

import (
	"context"
	"flag"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/ticker"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

func TestMain(m *testing.M) {
	_ = flag.Set("nodetest.quiet", "true") // The scenarios count their dead letters.
	m.Run()
}

const grace = time.Minute

// A scene is one run of a scenario. The publisher is on the node "host".
type scene struct {
	*testing.T
	sim      *nodetest.Simulation
	host     *vatwork.Node
	isOneWay bool
	isLatest bool
	place    string
	from     vatwork.Finder // the subscribers' node or client, or the node that serves their pages
}

// A "far page" is served by another node than the publisher's.
var places = []string{"local", "member", "client", "page", "far page"}

func inScenes(t *testing.T, scenario func(s *scene)) { inScenesAt(t, places, scenario) }

func inScenesAt(t *testing.T, places []string, scenario func(s *scene)) {
	runScenes(t, []string{"Subscribe", "SubscribeOneWay"}, places, scenario)
}

func inOneWayScenesAt(t *testing.T, places []string, scenario func(s *scene)) {
	runScenes(t, []string{"SubscribeOneWay"}, places, scenario)
}

func runScenes(t *testing.T, ways, places []string, scenario func(s *scene)) {
	for i, way := range ways {
		for k, place := range places {
			t.Run(way+"/"+place, func(t *testing.T) {
				if len(ways) > 1 && len(places) > 1 {
					longtests.Half(t, i, k)
				}
				nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
					s := &scene{T: t, sim: sim, isOneWay: way == "SubscribeOneWay", isLatest: way == "SubscribeLatest", place: place}
					s.host = sim.Start("host", func(cfg *vatwork.Config) { cfg.Grace = grace })
					switch s.from = s.host; place {
					case "member", "far page":
						s.from = sim.Start("other")
					case "client":
						s.from = sim.Dial("other")
					}
					scenario(s)
				})
			})
		}
	}
}

func (s *scene) isPage() bool { return s.place == "page" || s.place == "far page" }

func (s *scene) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// serve subscribes deliver to a topic in the scene's way.
func (s *scene) serve(ctx context.Context, topic *vat.Topic[uint32], deliver func(context.Context, uint32) error) error {
	if s.isLatest {
		return topic.SubscribeLatest(ctx, deliver)
	}
	if s.isOneWay {
		return topic.SubscribeOneWay(ctx, deliver)
	}
	return topic.Subscribe(ctx, deliver)
}

// offer publishes a topic under the name "prices".
func (s *scene) offer(topic *vat.Topic[uint32]) {
	s.must(vatwork.Publish(s.Context(), s.host, "prices", ticker.TickerFunc(func(ctx context.Context, to ticker.Subscriber) error {
		return s.serve(ctx, topic, to.Update)
	})))
}

// A reader is a subscriber that records its values.
type reader struct {
	before func(ctx context.Context, value uint32) error // may be nil
	wait   func() error                                  // for the end of the subscription
	cancel func()
	vanish func() // closes its connection; nil for a local one
	ping   func() // makes a page send something
	onRead func() // is called when a page has read a value from its connection; may be nil

	mu  sync.Mutex
	got []uint32
}

func (r *reader) Update(ctx context.Context, value uint32) error {
	if r.before != nil {
		if err := r.before(ctx, value); err != nil {
			return err
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.got = append(r.got, value)
	return nil
}

func (r *reader) values() []uint32 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.got)
}

// subscribe subscribes a reader to "prices", from the scene's place.
func (s *scene) subscribe(before func(context.Context, uint32) error) *reader {
	r, prices := &reader{before: before}, vatwork.Find[ticker.Ticker](s.from, "prices")
	if s.isPage() {
		s.openPage(r, prices, "subscribe", ticker.RegisterSchema)
	} else {
		ctx, cancel := context.WithCancel(s.Context())
		x := ticker.NewSubscriber(r)
		s.Cleanup(x.Release)
		r.cancel, r.wait = cancel, vat.Start(ctx, func(ctx context.Context) error { return prices.Subscribe(ctx, x) })
		go r.wait() // Otherwise the end of a subscription that a test ignores would be a dead letter.
		if s.place != "local" {
			r.vanish = func() { _ = kernel.Of(s.from.Vat()).Abort() }
		}
	}
	time.Sleep(200 * time.Millisecond)
	return r
}

func (s *scene) wantValues(r *reader, want []uint32) {
	s.Helper()
	if got := r.values(); !slices.Equal(got, want) {
		s.Errorf("the subscriber has %d values, want %d in order", len(got), len(want))
	}
}

func (s *scene) wantDeadLetters(want uint64) {
	s.Helper()
	if n := s.host.Vat().DeadLetters(); n != want {
		s.Errorf("%d dead letters, want %d", n, want)
	}
}

func taking(d time.Duration) func(context.Context, uint32) error {
	return func(ctx context.Context, _ uint32) error {
		select {
		case <-time.After(d):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func countTo(n uint32) (values []uint32) {
	for i := range n {
		values = append(values, i)
	}
	return values
}

func publish(topic *vat.Topic[uint32], values []uint32) {
	for _, value := range values {
		topic.Publish(value)
	}
}
