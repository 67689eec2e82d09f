//go:build unix

package crowd

import (
	"context"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"sync"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
)

// guests is the process of the people who use saved.Dial. testdata/tabs.mjs has the same commands for tabs.
type guests struct {
	mu     sync.Mutex // also guards each guest's person
	all    []*guest
	errors map[string]int
}

type guest struct {
	person
	seat       Seat
	client     *vatwork.Client
	present    context.Context // done when the guest leaves
	leave      func()
	isCheering bool
	tasks      sync.WaitGroup
}

func (s *guests) handle(ctx context.Context, q request) (r reply, err error) {
	switch q.Do {
	case "arrive":
		err = each(ctx, q.People, func(_ int, p person) error { return s.arrive(ctx, p, q.IsSpread) })
	case "cheer":
		for _, g := range s.all {
			if !g.isCheering {
				g.isCheering = true
				g.tasks.Go(func() { s.cheer(g, time.Duration(q.Millis)*time.Millisecond) })
			}
		}
	case "status":
		r = s.status(q.Announcement)
	case "leave":
		r = s.leave(q.People)
	case "level":
		var vats []*vat.Vat
		for _, g := range s.all {
			vats = append(vats, g.client.Vat())
		}
		r.Level, err = measure(q.Profile, vats...)
	default:
		err = fmt.Errorf("unknown command %q", q.Do)
	}
	return r, err
}

// arrive connects a guest, and waits for its subscription, because a first attempt that finds a full mailbox is final.
func (s *guests) arrive(ctx context.Context, p person, isSpread bool) error {
	seat, client, err := saved.Dial[Seat](ctx, p.Link, func(c *vatwork.ClientConfig) {
		if isSpread {
			c.Nodes = saved.Nodes(p.Link)
			rand.Shuffle(len(c.Nodes), func(i, j int) { c.Nodes[i], c.Nodes[j] = c.Nodes[j], c.Nodes[i] })
		}
	})
	if err != nil {
		return s.count("dial", err)
	}
	g := &guest{person: p, seat: seat, client: client}
	g.present, g.leave = context.WithCancel(context.Background())
	arriving, arrived := context.WithCancel(ctx)
	g.tasks.Go(func() { s.watch(g, arrived) })
	<-arriving.Done()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, g)
	return ctx.Err()
}

// watch subscribes as the manual says: in vat.Retry, and nothing else.
func (s *guests) watch(g *guest, arrived func()) {
	defer arrived()
	screen := ScreenFunc(func(_ context.Context, announcement uint32) error {
		s.mu.Lock()
		defer s.mu.Unlock()
		g.Heard = max(g.Heard, announcement)
		arrived()
		return nil
	})
	defer screen.Release()
	err := vat.Retry(g.present, func() error { return s.count("watch", g.seat.Watch(g.present, screen)) })
	s.mu.Lock()
	defer s.mu.Unlock()
	g.Ended, g.IsGone = fmt.Sprint(err), errors.Is(err, saved.Gone)
}

func (s *guests) cheer(g *guest, every time.Duration) {
	for serial := uint32(0); clock.Sleep(g.present, rand.N(2*every)); serial++ {
		err := vat.RetryWithKey(g.present, func(ctx context.Context) error {
			return s.count("cheer", g.seat.Cheer(ctx, g.ID, serial))
		})
		outcome := unknown
		if err == nil {
			outcome = acknowledged
		} else if errors.Is(err, vat.NotRun) {
			outcome = notRun
		}
		s.mu.Lock()
		g.Outcomes += string(outcome)
		s.mu.Unlock()
	}
}

// count records an attempt's error, logs the first of its kind, and returns it.
func (s *guests) count(call string, err error) error {
	if err == nil || errors.Is(err, context.Canceled) {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.errors == nil {
		s.errors = map[string]int{}
	}
	kind := fmt.Sprintf("%s %v (%s)", call, exc.TypeOf(err), vat.CodeOf(err))
	s.errors[kind]++
	if s.errors[kind] == 1 {
		log.Printf("%s: %v", kind, err)
	}
	return err
}

// status counts those who still wait for an announcement, and lists those whose subscription has ended.
func (s *guests) status(announcement uint32) (r reply) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.all {
		if g.Ended != "" {
			r.People = append(r.People, g.person)
		} else if g.Heard < announcement {
			r.Behind++
		}
	}
	return r
}

// leave disconnects some people. It returns their outcomes, and everybody's errors since the last time.
func (s *guests) leave(people []person) (r reply) {
	leaving := byID(people)
	var staying []*guest
	for _, g := range s.all {
		if _, ok := leaving[g.ID]; !ok {
			staying = append(staying, g)
			continue
		}
		g.leave()
		g.tasks.Wait()
		_ = s.count("close", g.client.Close())
		r.People = append(r.People, g.person)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	r.Errors = s.errors
	s.all, s.errors = staying, nil
	return r
}
