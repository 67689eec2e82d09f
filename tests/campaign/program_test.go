package campaign

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/saved"
	api "github.com/vatwork/vatwork/tests/campaign/campaignapi"
	"github.com/vatwork/vatwork/vat"
)

// A host is one run of a deployed node.
type host struct {
	*ledger
	node *vatwork.Node
	run  string
}

// A receiver records its messages.
type receiver struct {
	*host
	work   time.Duration // for each call
	isDown atomic.Bool
}

func (r *receiver) Tell(_ context.Context, sequence string, number uint32) error {
	if r.isDown.Load() {
		r.fail("lifecycle", "%s %d ran on %s after Shutdown", sequence, number, r.host.run)
	}
	r.ledger.run(r.host.run, message{sequence, number})
	return nil
}

func (r *receiver) Item(ctx context.Context, sequence string, number uint32) error {
	if u := r.uploadOf(sequence); u != nil {
		return u.take(ctx, r, number)
	}
	return r.Tell(ctx, sequence, number)
}

func (r *receiver) Call(ctx context.Context, sequence string, number uint32) (uint32, error) {
	if u := r.uploadOf(sequence); u != nil {
		u.commit(r)
	}
	err := r.Tell(ctx, sequence, number)
	time.Sleep(r.work)
	return number, err
}

func (r *receiver) Store(ctx context.Context, sequence string, number uint32, _ []byte) error {
	_, err := r.Call(ctx, sequence, number)
	return err
}

func (r *receiver) Echo(ctx context.Context, to api.Receiver, sequence string, number uint32, data []byte) error {
	defer to.Release()
	return r.checkSend(api.Depot(to).Store(vat.OneWay(ctx), unordered+sequence, number, data)) // Each job has its own reference.
}

func (r *receiver) Shutdown() {
	if r.isDown.Swap(true) {
		r.fail("lifecycle", "Shutdown ran twice on %s", r.host.run)
	}
	r.locked(func() { delete(r.actors, r) })
}

// A service is the root of a node's tree. It has a pool, a timer and a topic, and spawns children on request.
type service struct {
	*receiver
	self  vat.Actor
	pool  api.Receiver
	ticks vat.Topic[uint32]

	subscriptions atomic.Uint32 // Every second one gets one-way messages.
}

func (h *host) newService(_ context.Context, self vat.Actor) (_ api.ServiceServer, err error) {
	s := &service{receiver: &receiver{host: h, work: time.Millisecond}, self: self}
	s.pool, err = vat.SpawnPool[api.Receiver](self, 3, api.DepotMethods, func(context.Context, vat.Actor) (api.DepotServer, error) {
		return &receiver{host: h, work: 20 * time.Millisecond}, nil
	})
	if err != nil {
		return nil, err
	}
	var tick uint32
	_, err = self.Every(250*time.Millisecond, func(context.Context) {
		if s.isDown.Load() {
			h.fail("lifecycle", "a timer ran on %s after Shutdown", h.run)
		}
		tick++
		s.ticks.Publish(tick)
	})
	return s, err
}

// childMailbox is more than the calls that a caller has in flight, and less than the messages of a flood.
const childMailbox = 32

func (s *service) Child(context.Context) (api.Receiver, error) {
	return vat.SpawnActor[api.Receiver](s.self, api.DepotMethods, func(context.Context, vat.Actor) (api.DepotServer, error) {
		child := &receiver{host: s.host, work: time.Millisecond}
		s.locked(func() { s.actors[child] = true })
		return child, nil
	}, vat.Admitting(actors.Admission{Calls: childMailbox}))
}

func (s *service) Pool(context.Context) (api.Receiver, error) { return s.pool, nil }

func (s *service) Elsewhere(ctx context.Context, node string) (api.Receiver, error) {
	vat.Go(ctx)
	other, err := vatwork.Lookup[api.Service](ctx, s.node, "service-"+node)
	if err != nil {
		return api.Receiver{}, err
	}
	defer other.Release()
	return other.Child(context.WithoutCancel(ctx)), nil
}

func (s *service) Forward(ctx context.Context, to api.Receiver, sequence string, number uint32) error {
	vat.Go(ctx)
	defer to.Release()
	if number%2 == 0 { // A promise that wasn't called resolves without an embargo.
		_ = to.Resolve(ctx) // The call has the same error.
	}
	_, err := to.Call(ctx, sequence, number)
	return err
}

func (s *service) Subscribe(ctx context.Context, l api.Listener) error {
	defer l.Release()
	if s.subscriptions.Add(1)%2 == 0 {
		return s.ticks.SubscribeOneWay(ctx, l.Tick)
	}
	return s.ticks.Subscribe(ctx, l.Tick)
}

func (s *service) Fail(context.Context) error { panic("on request") }

// A journal is a durable list of lines, each of which is also an event.
type journal struct {
	api.JournalState
	*ledger
	checking map[string]bool // the lines for which Check has run on this instance
}

func (j *journal) Append(ctx context.Context, line string) (uint32, error) {
	if j.Length%2 == 0 {
		return j.append(ctx, line, saved.Write)
	}
	return j.append(ctx, line, saved.StartWrite)
}

func (j *journal) append(ctx context.Context, line string, write func(context.Context, ...saved.Change) error) (uint32, error) {
	j.Length++
	return j.Length, write(ctx, saved.Recipe(j.JournalState), saved.Entries(saved.Entry{Key: fmt.Sprintf("%09d", j.Length), Value: []byte(line)}),
		saved.Emit(api.Appended{Line: line, Position: j.Length}))
}

func (j *journal) Lines(ctx context.Context) (lines []string, _ error) {
	for e, err := range saved.Range(ctx, "", "") {
		if err != nil {
			return nil, err
		}
		lines = append(lines, string(e.Value))
	}
	return lines, nil
}

func (j *journal) Remind(ctx context.Context, line string, millis uint32) error {
	return saved.Write(ctx, saved.Reminder(line, saved.Now(ctx).Add(time.Duration(millis)*time.Millisecond)))
}

func (j *journal) OnReminder(ctx context.Context, line string) error {
	switch kind, _, _ := strings.Cut(line, " "); kind {
	case "fee":
		return j.bookFee(ctx, line)
	case "audit":
		return j.Audit(ctx, line)
	}
	_, err := j.append(ctx, line, saved.StartWrite) // It commits with the end of the reminder.
	return err
}

// serve is the program of a deployed node.
func (c *campaign) serve(ctx context.Context, node *vatwork.Node) error {
	h := &host{ledger: c.ledger, node: node, run: c.unique(node.Name())}
	s, err := vat.SpawnActor[api.Service](node.Vat(), api.ServiceMethods, h.newService, vat.Named("service"),
		vat.Supervised(actors.Policy{Children: actors.OneForAll, Restarts: 1000, MaxBackoff: 100 * time.Millisecond}))
	if err != nil {
		return err
	}
	defer s.Release()
	journals := saved.KindOf("journal", api.JournalMethods, func(_ context.Context, s api.JournalState) (api.JournalServer, error) {
		return &journal{s, h.ledger, map[string]bool{}}, nil // c has references, whose finalizers would keep each run in memory.
	})
	sinks := saved.KindOf("sink", api.DepotMethods, func(context.Context, api.JournalState) (api.DepotServer, error) {
		return &receiver{host: h, work: 5 * time.Millisecond}, nil
	})
	_, err = saved.Serve(ctx, node, saved.ServeOptions{Shared: c.database.connect(node), Idle: 3 * time.Second}, journals, sinks)
	err = errors.Join(err, vatwork.Publish(ctx, node, "service-"+node.Name(), s), vatwork.Publish(ctx, node, "service", s, vatwork.InGroup()))
	if err == nil {
		from := c.newCaller(h.run, node, false)
		c.runs.Store(node.Name(), from)
		c.locked(func() { c.allRuns = append(c.allRuns, from) })
		c.startWorkers(node.Context(), from)
		go c.compete(h, rand.New(rand.NewPCG(c.sim.Rand().Uint64(), 0)))
		if c.isGraceful {
			release := node.Vat().Hold()
			context.AfterFunc(node.Context(), func() {
				defer release()
				from.sendLastMessages()
			})
		}
	}
	return err
}
