package index_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/saved/chat"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// TestMain runs one seed of TestChaos, unless flags ask for more.
func TestMain(m *testing.M) {
	_ = flag.Set("nodetest.runs", "1")
	m.Run()
}

// releases are the index functions by version. Version 0 has no index.
var releases = []func(chat.Recipe) []saved.IndexKey{nil, byTag, byUpperTag}

// A campaign changes users while their hosts are upgraded, rolled back and disturbed.
type campaign struct {
	reader  *program // on a node that hosts nothing
	random  *rand.Rand
	pause   time.Duration // between a writer's calls
	deploy  func(host string, version int)
	disturb func()

	answered atomic.Int64
}

var hosts = []string{"one", "two", "three"}

// run expects hosts with version 0.
func (c *campaign) run(t *testing.T) {
	keys := crowd(280) // The last ones are beyond the sample, and the page that a new owner checks first.
	c.reader.say(t, "set IDLE", keys[:270]...)
	keys = keys[270:]
	for i := range 10 {
		keys = append(keys, fmt.Sprint("spread", i))
	}
	ctx, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	for own := range slices.Chunk(keys, 5) {
		random := rand.New(rand.NewPCG(c.random.Uint64(), 0))
		writers.Go(func() { c.write(ctx, t, own, random) })
	}
	for _, version := range []int{1, 2 * c.random.IntN(2), 1} { // The rollback is to no index, or to another definition.
		for _, host := range hosts {
			c.deploy(host, version)
			time.Sleep(2 * c.pause)
		}
		c.disturb()
		for before := c.answered.Load(); version == 1 && c.answered.Load() < before+8 && !t.Failed(); {
			c.reader.rows(t, saved.Query{Limit: 1}) // fails if the index doesn't recover
			time.Sleep(c.pause)
		}
	}
	stop()
	writers.Wait()
	c.compareWithScan(t)
	t.Logf("%d queries were compared with acknowledged writes", c.answered.Load())
}

// write is the only writer of some users, whose tags begin with a common prefix. After each acknowledged write, a query
// must find exactly their last tags, unless it is still waiting for the index.
func (c *campaign) write(ctx context.Context, t *testing.T, keys []string, random *rand.Rand) {
	prefix, tags := keys[0]+"/", map[string][]string{}
	for n := 0; clock.Sleep(ctx, c.pause); n++ {
		key, text := keys[random.IntN(len(keys))], []string{"set", "start", "set", "remove"}[random.IntN(4)]
		tags[key] = nil
		for i := random.IntN(4); i > 0 && text != "remove"; i-- {
			tag := fmt.Sprint(prefix, n, "/", i)
			tags[key], text = append(tags[key], tag), text+" "+tag
		}
		once := vat.WithIdempotencyKey(t.Context(), fmt.Sprint(n)) // A delayed attempt must not undo a later write.
		for {
			_, err := c.reader.user(key).Say(once, text)
			if err == nil {
				break
			}
			if !clock.Sleep(t.Context(), c.pause) || t.Failed() {
				return
			}
		}
		patient, cancel := context.WithTimeout(t.Context(), 4*c.pause)
		rows, err := c.reader.find(patient, saved.Query{Prefix: prefix})
		cancel()
		if errors.Is(err, context.DeadlineExceeded) {
			continue
		}
		c.answered.Add(1)
		if err := errors.Join(err, compare(rows, tags)); err != nil {
			t.Errorf("after %q on %s: %v", text, key, err)
			return
		}
	}
}

// compare checks that each user has one row for each of its tags, with its current state.
func compare(rows []saved.Row[chat.Recipe], tags map[string][]string) error {
	counts := map[string]int{}
	for _, row := range rows {
		counts[row.Key]++
		if !slices.Equal(row.State.Lines, tags[row.Key]) {
			return fmt.Errorf("a row of %s has the tags %q, want %q", row.Key, row.State.Lines, tags[row.Key])
		}
	}
	for key, want := range tags {
		if counts[key] != len(want) {
			return fmt.Errorf("%s has %d rows for the tags %q", key, counts[key], want)
		}
	}
	return nil
}

func (c *campaign) compareWithScan(t *testing.T) {
	tags, owners := map[string][]string{}, map[string][]string{}
	for key, err := range saved.Keys(t.Context(), c.reader.node, "user") {
		check(t, err)
		check(t, vat.Retry(t.Context(), func() (err error) {
			_, tags[key], err = c.reader.user(key).Read(t.Context())
			return err
		}))
		for _, tag := range tags[key] {
			owners[tag] = append(owners[tag], key)
		}
	}
	check(t, compare(c.reader.rows(t, saved.Query{}), tags))
	check(t, compare(c.reader.rows(t, saved.Query{Descending: true}), tags))
	for tag, keys := range owners {
		c.reader.want(t, tagged(tag), keys...)
	}
}

func TestChaos(t *testing.T) {
	longtests.Extra(t)
	longtests.Slow(t)
	nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) {
		versions := map[string]*atomic.Int64{}
		for _, host := range hosts {
			deployed := new(atomic.Int64)
			versions[host] = deployed
			sim.Deploy(host, func(ctx context.Context, node *vatwork.Node) error {
				version := int(deployed.Load())
				_, err := saved.Serve(ctx, node, saved.ServeOptions{Shared: sim.Database(node)}, newProgram(node, version, releases[version]).kind)
				return err
			})
		}
		var faults sync.WaitGroup
		c := &campaign{reader: newProgram(sim.Start("reader"), 1, byTag), random: sim.Rand(), pause: 300 * time.Millisecond, disturb: faults.Wait}
		c.deploy = func(host string, version int) {
			if host == hosts[0] {
				faults.Go(func() { sim.Chaos(10 * time.Second) })
			}
			versions[host].Store(int64(version))
			sim.Restart(host)
		}
		c.run(t)
	})
}
