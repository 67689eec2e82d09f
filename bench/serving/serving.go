package serving

import (
	"context"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vatwork/vatwork/bench/serving/api"
	"github.com/vatwork/vatwork/bench/systems"
)

// A Role is the job of one process.
type Role string

const (
	store  Role = "store"
	worker Role = "worker"
	front  Role = "front"
	client Role = "client"
)

// Roles lists them in the order in which they have to start.
var Roles = []Role{store, worker, front, client}

const sourceBytes = 4 << 10

// A Load is what the client does in one round.
type Load struct {
	Name              string // ends with the unit
	Units             int
	Callers, Requests int // the latter by each caller
	Query             api.Query
	IsBulk            bool // Its time matters, and not its CPU time.
}

// Loads returns the loads. Their standard sizes are those for a size of 100,000.
func Loads(size int) []Load {
	scaled := func(standard int) int { return max(standard*size/100_000, 1) }
	streams := func(name string, callers, items int, bytes, pauseMs uint32) Load {
		return Load{name, callers * items, callers, 1, api.Query{Items: uint32(items), ItemBytes: bytes, PauseMs: pauseMs}, bytes > sourceBytes}
	}
	return []Load{
		streams("64 streams with an item every 20 ms, an item", 64, scaled(100), 16, 20),
		{"requests with 16 items, a request", 16 * scaled(100), 16, scaled(100), api.Query{Items: 16, ItemBytes: 16}, false},
		streams("a stream with an item every 5 ms, an item", 1, scaled(300), 16, 5),
		streams("a flood, an item", 1, scaled(200_000), 16, 0),
		streams("a stream of 64 KiB items, an item", 1, scaled(4000), 64<<10, 0),
	}
}

// A Part is the share of the service that one process runs.
type Part struct {
	Addr  string // for the next role
	Close func() error

	fetch func(context.Context, api.Query) (bytes int, err error) // of the client
}

// Start starts a role of the named system. earlier is the Addr of the previous role.
func Start(ctx context.Context, system string, role Role, earlier string) (p Part, err error) {
	start := startNode
	if system == systems.GRPC.Name {
		start = startGRPC
	}
	p, err = start(ctx, role, strings.Fields(earlier))
	p.Addr = earlier + " " + p.Addr
	return p, err
}

// Run makes the client's requests, and checks that all items arrive.
func (p Part) Run(ctx context.Context, l Load) error {
	var callers errgroup.Group
	for range l.Callers {
		callers.Go(func() error {
			for range l.Requests {
				got, err := p.fetch(ctx, l.Query)
				if want := int(l.Query.Items) * int(l.Query.ItemBytes); err != nil || got != want {
					return fmt.Errorf("got %d of %d bytes: %v", got, want, err)
				}
			}
			return nil
		})
	}
	return callers.Wait()
}

// render sends the items of a report. Paced streams share their beat, like those of a model that computes a batch at a time.
func render(q api.Query, source []byte, send func([]byte) error) error {
	if len(source) != sourceBytes {
		return fmt.Errorf("the source has %d bytes, want %d", len(source), sourceBytes)
	}
	item, pause := make([]byte, q.ItemBytes), time.Duration(q.PauseMs)*time.Millisecond
	for range q.Items {
		if pause > 0 {
			time.Sleep(time.Until(time.Now().Truncate(pause).Add(pause)))
		}
		if err := send(item); err != nil {
			return err
		}
	}
	return nil
}
