package streams_test

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/tests/twoparty"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A world has a log with two possible hosts, "a" and "b", and a node "front".
type world struct {
	*testing.T
	*nodetest.Simulation
	front *vatwork.Node
	open  func(at vatwork.Finder) twoparty.Upload // returns a new reconnecting reference to the log
	work  func(ctx context.Context, host string)  // runs in each item; may be nil

	file, store file   // see receivers_test.go
	link        string // of a grant

	mu        sync.Mutex
	stored    map[uint32]uint32 // how many items each sender has stored
	misplaced int               // items that were stored behind a hole, or out of order
}

// item returns the nth item of a sender, counting from 1.
func item(sender, n int) uint32 { return uint32(sender<<16 | n) }

type log struct {
	twoparty.UploadServer
	w         *world
	host      string
	isDurable bool
}

func (l log) Write(ctx context.Context, item uint32) error {
	w := l.w
	if w.work != nil {
		w.work(ctx, l.host)
	}
	if l.isDurable {
		if err := saved.Write(ctx, saved.Recipe(twoparty.Progress{Count: item})); err != nil {
			return err
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.stored[item>>16]++; w.stored[item>>16] != item&0xffff {
		w.misplaced++
	}
	return nil
}

// Done returns the first letter of the host's name.
func (l log) Done(context.Context) (uint32, error) { return uint32(l.host[0]), nil }

func (w *world) storedBy(sender int) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return int(w.stored[uint32(sender)])
}

func (w *world) wantNoneMisplaced() {
	w.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.misplaced > 0 {
		w.Errorf("%d items were stored behind a hole, or out of order", w.misplaced)
	}
}

func quiet(c *vatwork.Config) { c.Logger = slog.New(slog.DiscardHandler) }

// A kind serves the log, and sets world.open.
type kind func(w *world)

func (w *world) publish(host string, options ...vatwork.PublishOption) {
	node := w.Node(host)
	x := fixture.Must(vat.Spawn[twoparty.Upload](node.Vat(), twoparty.UploadMethods, func() twoparty.UploadServer { return log{w: w, host: host} }))
	defer x.Release()
	fixture.Check(w.T, vatwork.Publish(w.Context(), node, "log", x, options...))
}

func byFind(w *world) {
	w.publish("a", vatwork.InGroup())
	w.publish("b", vatwork.AsStandby())
	w.open = func(at vatwork.Finder) twoparty.Upload { return vatwork.Find[twoparty.Upload](at, "log") }
}

var logs = saved.Declare[twoparty.Upload, twoparty.Progress]("log")

// A granting log makes a link in Feed.
type granting struct {
	twoparty.UploadServer
	link *string
}

func (l granting) Feed(ctx context.Context, _ twoparty.Upload) error {
	link, grant := saved.Grant(ctx, "sender")
	*l.link = link
	return saved.Write(ctx, grant)
}

func (w *world) serveDurable(link *string) {
	for _, host := range []string{"a", "b"} {
		open := func(context.Context, twoparty.Progress) (twoparty.UploadServer, error) {
			return granting{log{w: w, host: host, isDurable: true}, link}, nil
		}
		node := w.Node(host)
		fixture.Must(saved.Serve(w.Context(), node, saved.ServeOptions{Shared: w.Database(node)}, saved.Implement(logs, twoparty.UploadMethods, open)))
	}
}

func byAt(w *world) {
	w.serveDurable(nil)
	w.open = func(at vatwork.Finder) twoparty.Upload { return logs.At(at, "file") }
}

func byGrant(w *world) {
	var link string
	w.serveDurable(&link)
	fixture.Check(w.T, logs.At(w.front, "file").Feed(w.Context(), twoparty.Upload{}))
	w.open = func(at vatwork.Finder) twoparty.Upload { return saved.Live[twoparty.Upload](at, link) }
}

// simulate runs f with the name of the log's first host.
func simulate(t *testing.T, serve kind, f func(w *world, host string)) {
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		w := &world{T: t, Simulation: sim, stored: map[uint32]uint32{}}
		sim.Start("a", quiet)
		sim.Start("b", quiet)
		w.front = sim.Start("front", quiet)
		serve(w)
		time.Sleep(10 * time.Second)
		f(w, string(rune(fixture.Must(w.open(w.front).Done(t.Context())))))
		sim.Heal()
		time.Sleep(10 * time.Second)
	})
}

// A sender returns a function that makes references to the log, whose first host is given.
type sender func(w *world, host string) (open func() twoparty.Upload)

func at(w *world, f vatwork.Finder) func() twoparty.Upload {
	return func() twoparty.Upload { return w.open(f) }
}

func member(w *world, _ string) func() twoparty.Upload    { return at(w, w.front) }
func firstHost(w *world, h string) func() twoparty.Upload { return at(w, w.Node(h)) }

func client(w *world, _ string) func() twoparty.Upload {
	return at(w, w.Dial("client", func(c *vatwork.ClientConfig) {
		c.Nodes, c.Logger = []string{string(w.front.Vat().ID()) + "@" + w.front.Vat().Addrs()[0][len("tcp!"):]}, slog.New(slog.DiscardHandler)
	}))
}

func passOn(ctx context.Context, _ vat.ClientCall, next func(context.Context) error) error {
	return next(ctx)
}

func intercepted(w *world, _ string) func() twoparty.Upload {
	return at(w, w.Start("intercepting", quiet, func(c *vatwork.Config) {
		c.ClientInterceptors = []vat.ClientInterceptor{passOn}
	}))
}

// behindFront returns the references of a node to a name that leads to front's reference. So a stream passes two relays.
func behindFront(node string) sender {
	return func(w *world, _ string) func() twoparty.Upload {
		fixture.Check(w.T, vatwork.Publish(w.Context(), w.front, "outer", w.open(w.front)))
		from := w.front
		if node != "front" {
			from = w.Start(node, quiet)
		}
		return func() twoparty.Upload { return vatwork.Find[twoparty.Upload](from, "outer") }
	}
}

type listener struct {
	fixture.Listener
	close func() error
}

func (l listener) Close() error { return l.close() }

func twoPartyPeer(w *world, _ string) func() twoparty.Upload {
	w.front.Vat().AddSchemas(twoparty.RegisterSchema)
	dial, l := pipeListener()
	go vatwork.ServeTwoParty(w.front, l, w.open(w.front))
	v := fixture.Must(vat.New(vat.Config{Logger: slog.New(slog.DiscardHandler)}))
	w.Cleanup(func() { kernel.Of(v).Abort() })
	return func() twoparty.Upload {
		return vat.FromClient[twoparty.Upload](v, fixture.Must(v.AttachTwoParty(dialPipe(dial))))
	}
}
