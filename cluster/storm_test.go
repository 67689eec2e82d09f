//go:build unix

package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/townapi"
	"github.com/vatwork/vatwork/vat/ref"
)

// answerWithin is far longer than any call may take.
const answerWithin = 30 * time.Second

// ledger counts errands, and keeps the receipts of those that were done.
type ledger struct {
	mu       sync.Mutex
	started  uint64
	done     map[townapi.Receipt]int // how often each receipt came, without its token
	byHost   map[string]uint64
	failures map[string]int
	silent   []string
}

func (l *ledger) begin() (token uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.started++
	return l.started
}

// note records the result of an errand. It is called once for each call of begin.
func (l *ledger) note(t *testing.T, what, host string, token uint64, got townapi.Receipt, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.byHost[host]++
	switch {
	case errors.Is(err, context.DeadlineExceeded) || err != nil && strings.Contains(err.Error(), context.DeadlineExceeded.Error()):
		l.silent = append(l.silent, fmt.Sprintf("%s: %v", what, err))
	case err != nil:
		l.failures[exc.TypeOf(err).String()]++
	case got.Host != host || got.Token != token:
		t.Errorf("%s: done by %s for %d, want %s for %d", what, got.Host, got.Token, host, token)
	default:
		got.Token = 0
		l.done[got]++
	}
}

// TestStorm kills, stops and restarts three of four nodes while all of them look up, hand off and call objects. Each call
// gets an answer, no work is done twice, and in the end everything works.
//
// The quick tests leave this to tests/campaign. Only here are the nodes real processes, which a signal can pause.
func TestStorm(t *testing.T) {
	longtests.Only(t)
	t.Parallel()
	names := []string{"alice", "bob", "carol"}
	v := newProcessCluster(t, names...)
	const rounds = 6
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	l := &ledger{done: map[townapi.Receipt]int{}, byHost: map[string]uint64{}, failures: map[string]int{}}
	everyone := append([]string{v.local.name}, names...)
	over := make(chan struct{})
	var load sync.WaitGroup
	for i := range uint64(6) {
		chance := rand.New(rand.NewPCG(seed, i))
		load.Go(func() {
			pace := time.NewTicker(5 * time.Millisecond)
			defer pace.Stop()
			for {
				select {
				case <-over:
					return
				case <-pace.C:
				}
				who, by, host := everyone[chance.IntN(4)], everyone[chance.IntN(4)], everyone[chance.IntN(4)]
				token := l.begin()
				ctx, cancel := context.WithTimeout(t.Context(), answerWithin)
				got, err := v.errand(ctx, who, by, host, token)
				cancel()
				l.note(t, fmt.Sprintf("%s asks %s for %s", who, by, host), host, token, got, err)
			}
		})
	}
	storm(v, rand.New(rand.NewPCG(seed, 100)), names, rounds)
	close(over)
	load.Wait()
	for _, who := range everyone {
		for _, by := range everyone {
			for _, host := range everyone {
				v.works(who, by, host)
			}
		}
	}
	l.check(v)
}

// storm kills, stops or restarts one node after the other.
func storm(v *processCluster, chance *rand.Rand, names []string, rounds int) {
	for round := range rounds {
		name := names[chance.IntN(len(names))]
		switch round % 3 {
		case 0:
			v.kill(name)
			if chance.IntN(2) == 0 {
				v.local.misses(v.T, name)
			}
			v.spawn(name)
		case 1:
			v.signal(name, syscall.SIGSTOP)
			v.local.misses(v.T, name)
			v.signal(name, syscall.SIGCONT)
			v.local.knows(v.T, name)
		case 2:
			v.leave(name)
			v.spawn(name)
		}
		v.works(v.local.name, name, name)
	}
}

// check compares the errands with the work that was done.
func (l *ledger) check(v *processCluster) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var done, failed uint64
	best := map[townapi.Receipt]uint64{} // the greatest serial of each run
	for r, times := range l.done {
		done += uint64(times)
		if times != 1 {
			v.Errorf("%+v was done for %d errands", r, times)
		}
		run := townapi.Receipt{Host: r.Host, Run: r.Run}
		best[run] = max(best[run], r.Serial)
	}
	for _, times := range l.failures {
		failed += uint64(times)
	}
	v.Logf("%d errands: %d done, failed %v", l.started, done, l.failures)
	if done+failed+uint64(len(l.silent)) != l.started || len(l.silent) > 0 {
		v.Errorf("%d done, %d failed of %d; without an answer: %q", done, failed, l.started, l.silent)
	}
	if done < l.started/10 { // Errands that fail take almost no time, so there may be many.
		v.Errorf("only %d of %d errands were done", done, l.started)
	}
	for name, p := range v.processes {
		counted := tally(v, name)
		if counted < best[townapi.Receipt{Host: name, Run: p.Run}] || counted > l.byHost[name]+extra {
			v.Errorf("%s counts %d of its run, which is to be from %d to %d", name, counted, best[townapi.Receipt{Host: name, Run: p.Run}], l.byHost[name]+extra)
		}
	}
}

// extra bounds the work for processCluster.works, which the ledger does not count.
const extra = 10_000

// tally returns how much work a process has done.
func tally(v *processCluster, name string) (done uint64) {
	_, err := v.local.with(v.Context(), name, name+"/worker", func(found ref.Ref) (_ townapi.Receipt, err error) {
		_, done, err = townapi.Worker{Ref: found}.Tally(v.Context())
		return townapi.Receipt{}, err
	})
	if err != nil {
		v.Error(err)
	}
	return done
}
