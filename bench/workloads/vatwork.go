package workloads

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/bench/workloads/api"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

type vatwork struct {
	vat   *vat.Vat
	news  *feed
	offer api.Host
}

var background, oneWay = context.Background(), vat.OneWay(context.Background())

func newVatwork(name string) system {
	s := &vatwork{news: new(feed)}
	s.offer = api.NewHost(&host{feed: s.news, system: s})
	network := must(transport.ListenPlain("127.0.0.1:0", "vat"+name, transport.Config{}))
	s.vat = must(vat.New(vat.Config{Network: network, Offer: s.offer}))
	s.vat.Observe(vat.Observer{DeadLetter: func(d vat.DeadLetter) { fail(fmt.Errorf("dead letter: %v", d)) }})
	return s
}

// spawn starts an actor whose constructor gets the actor's own reference, because a message has no sender.
func spawn[C ref.Kind, S any](parent vat.Parent, methods func([]ref.Method, S) []ref.Method, produce func(self C) S) C {
	return must(vat.SpawnActor[C](parent, methods, func(ctx context.Context, _ vat.Actor) (S, error) { return produce(vat.Self[C](ctx)), nil }))
}

// Skynet

type skynetNode struct {
	self, parent api.Skynet
	sum, count   int64
}

func newSkynet(under vat.Parent, parent api.Skynet) api.Skynet {
	return spawn(under, api.SkynetMethods, func(self api.Skynet) api.SkynetServer { return &skynetNode{self: self, parent: parent} })
}

func (n *skynetNode) Run(ctx context.Context, first, size int64) error {
	if size == 1 {
		return n.reply(ctx, first)
	}
	for i := range int64(10) {
		check(newSkynet(vat.ActorOf(ctx), n.self).Run(vat.OneWay(ctx), first+i*size/10, size/10))
	}
	return nil
}

func (n *skynetNode) Add(ctx context.Context, sum int64) error {
	if n.sum, n.count = n.sum+sum, n.count+1; n.count < 10 {
		return nil
	}
	return n.reply(ctx, n.sum)
}

func (n *skynetNode) reply(ctx context.Context, sum int64) error {
	defer vat.ActorOf(ctx).Stop(nil)
	if !n.parent.IsValid() {
		finish(sum)
		return nil
	}
	return n.parent.Add(vat.OneWay(ctx), sum)
}

func (s *vatwork) skynet(leaves int64) { check(newSkynet(s.vat, api.Skynet{}).Run(oneWay, 0, leaves)) }

// Fibonacci

type fibonacci struct{}

func computeUnder(ctx context.Context, parent vat.Parent, n int64) (int64, error) {
	child := must(vat.SpawnActor[api.Fibonacci](parent, api.FibonacciMethods,
		func(context.Context, vat.Actor) (api.FibonacciServer, error) { return fibonacci{}, nil }))
	defer child.Release()
	return child.Compute(ctx, n)
}

func (fibonacci) Compute(ctx context.Context, n int64) (int64, error) {
	if n <= 2 {
		return 1, nil
	}
	var a int64
	wait := vat.Start(ctx, func(ctx context.Context) (err error) { a, err = computeUnder(ctx, vat.ActorOf(ctx), n-1); return err })
	b, err := computeUnder(ctx, vat.ActorOf(ctx), n-2)
	err = errors.Join(err, wait())
	return a + b, err
}

func (s *vatwork) fibonacci(n int64) { finish(must(computeUnder(background, s.vat, n))) }

// Big

type peer struct {
	self        api.Peer
	all         []api.Peer
	sent, pings int
}

func (p *peer) Ping(ctx context.Context, sender api.Peer) error { return sender.Pong(vat.OneWay(ctx)) }

func (p *peer) Pong(ctx context.Context) error {
	if p.sent == p.pings {
		finish(int64(p.sent))
		return nil
	}
	p.sent++
	return p.all[rand.IntN(len(p.all))].Ping(vat.OneWay(ctx), p.self)
}

func (s *vatwork) big(peers, pings int) {
	all := make([]api.Peer, peers)
	for i := range all {
		all[i] = spawn(s.vat, api.PeerMethods, func(self api.Peer) api.PeerServer { return &peer{self: self, all: all, pings: pings} })
	}
	for _, p := range all {
		check(p.Pong(oneWay))
	}
}

// Philosophers

type waiter struct{ table *table[api.Philosopher] }

func (w waiter) Hungry(ctx context.Context, p api.Philosopher, seat int64) error {
	w.table.hungry(int(seat), p, func(p api.Philosopher) { check(p.Eat(vat.OneWay(ctx))) })
	return nil
}

func (w waiter) Done(ctx context.Context, seat int64) error {
	w.table.done(int(seat), func(p api.Philosopher) { check(p.Eat(vat.OneWay(ctx))) })
	return nil
}

type philosopher struct {
	self               api.Philosopher
	waiter             api.Waiter
	seat, eaten, meals int64
}

func (p *philosopher) Eat(ctx context.Context) error {
	check(p.waiter.Done(vat.OneWay(ctx), p.seat))
	if p.eaten++; p.eaten == p.meals {
		finish(p.eaten)
		return nil
	}
	return p.waiter.Hungry(vat.OneWay(ctx), p.self, p.seat)
}

func (s *vatwork) philosophers(seats, meals int) {
	w := must(vat.Spawn[api.Waiter](s.vat, api.WaiterMethods, func() api.WaiterServer { return waiter{newTable[api.Philosopher](seats)} }))
	for seat := range int64(seats) {
		check(w.Hungry(oneWay, spawn(s.vat, api.PhilosopherMethods, func(self api.Philosopher) api.PhilosopherServer {
			return &philosopher{self: self, waiter: w, seat: seat, meals: int64(meals)}
		}), seat))
	}
}

// Banking

type account struct{ balance int64 }

func (a *account) Transfer(ctx context.Context, to api.Account, amount int64) error {
	a.balance -= amount
	must(to.Deposit(ctx, amount))
	finish(1)
	return nil
}

func (a *account) Deposit(_ context.Context, amount int64) (int64, error) {
	a.balance += amount
	return a.balance, nil
}

func (s *vatwork) bank(accounts int) (func(int, int, int64), func(int) int64) {
	all := make([]api.Account, accounts)
	for i := range all {
		all[i] = must(vat.Spawn[api.Account](s.vat, api.AccountMethods, func() api.AccountServer { return new(account) }))
	}
	return func(from, to int, amount int64) { check(all[from].Transfer(oneWay, all[to], amount)) },
		func(i int) int64 { return must(all[i].Deposit(background, 0)) }
}

// Bounded buffer

type buffer struct{ queue[api.Producer, api.Sink] }

func (b *buffer) Put(ctx context.Context, p api.Producer, item int64) error {
	b.items, b.producers = append(b.items, item), append(b.producers, p)
	return b.serve(vat.OneWay(ctx))
}

func (b *buffer) Take(ctx context.Context, c api.Sink) error {
	b.consumers = append(b.consumers, c)
	return b.serve(vat.OneWay(ctx))
}

func (b *buffer) serve(ctx context.Context) error {
	b.match(func(p api.Producer) { check(p.Produce(ctx)) }, func(c api.Sink, item int64) { check(c.Receive(ctx, item)) })
	return nil
}

type producer struct {
	self   api.Producer
	buffer api.Buffer
	left   int64
}

func (p *producer) Produce(ctx context.Context) error {
	if p.left--; p.left < 0 {
		return nil
	}
	return p.buffer.Put(vat.OneWay(ctx), p.self, p.left+1)
}

type consumer struct {
	self      api.Sink
	buffer    api.Buffer
	left, sum int64
}

func (c *consumer) Receive(ctx context.Context, item int64) error {
	if c.left, c.sum = c.left-1, c.sum+item; c.left == 0 {
		finish(c.sum)
		return nil
	}
	return c.buffer.Take(vat.OneWay(ctx), c.self)
}

func (s *vatwork) boundedBuffer(slots, pairs, items int) {
	b := must(vat.Spawn[api.Buffer](s.vat, api.BufferMethods, func() api.BufferServer { return &buffer{queue[api.Producer, api.Sink]{slots: slots}} }))
	for range pairs {
		p := spawn(s.vat, api.ProducerMethods, func(self api.Producer) api.ProducerServer { return &producer{self, b, int64(items)} })
		c := spawn(s.vat, api.SinkMethods, func(self api.Sink) api.SinkServer { return &consumer{self, b, int64(items), 0} })
		check(errors.Join(p.Produce(oneWay), b.Take(oneWay, c)))
	}
}

// Fork-join

type sink struct{ tally }

func (s *sink) Receive(_ context.Context, value int64) error { s.add(value); return nil }

func (s *vatwork) sinks(n int, each tally) []api.Sink {
	all := make([]api.Sink, n)
	for i := range all {
		all[i] = must(vat.Spawn[api.Sink](s.vat, api.SinkMethods, func() api.SinkServer { return &sink{each} }))
	}
	return all
}

func (s *vatwork) forkJoin(workers, messages int) {
	all := s.sinks(workers, tally{want: int64(messages)})
	for i := range int64(messages) {
		for _, w := range all {
			check(w.Receive(oneWay, i+1))
		}
	}
}

// Topic

type feed struct{ topic vat.Topic[int64] }

func (f *feed) Subscribe(ctx context.Context, s api.Sink) error {
	return f.topic.Subscribe(ctx, s.Receive)
}

func (f *feed) SubscribeOneWay(ctx context.Context, s api.Sink) error {
	return f.topic.SubscribeOneWay(ctx, s.Receive)
}

func (f *feed) Publish(_ context.Context, value int64) error { f.topic.Publish(value); return nil }

func (f *feed) Count(context.Context) (int64, error) { return int64(f.topic.Subscribers()), nil }

func (s *vatwork) topic() (string, func(int64)) {
	return string(s.vat.ID()) + " " + s.vat.Addrs()[0], s.news.topic.Publish
}

func (s *vatwork) feedAt(address string) api.Feed {
	if id, at, ok := strings.Cut(address, " "); ok {
		return vat.Bootstrap[api.Feed](background, s.vat, transport.VatID(id), at)
	}
	return api.Feed(s.offer)
}

func (s *vatwork) subscribe(address string, subscribers, values int) {
	join(s.feedAt(address), api.Feed.Subscribe, s.sinks(subscribers, tally{want: int64(values)}))
}

// subscribeOneWay follows the manual: a process has one subscription to a remote topic, which fills a local one.
func (s *vatwork) subscribeOneWay(address string, subscribers int, each tally) func(int64) {
	source := s.feedAt(address)
	if address != "" {
		join(source, api.Feed.SubscribeOneWay, []api.Sink{api.SinkFunc(s.news.Publish)})
	}
	join(api.Feed(s.offer), api.Feed.SubscribeOneWay, s.sinks(subscribers, each))
	return func(value int64) { check(source.Publish(oneWay, value)) }
}

func (s *vatwork) subscribeEach(address string, subscribers int, each tally) func(int64) {
	source := s.feedAt(address)
	join(source, api.Feed.SubscribeOneWay, s.sinks(subscribers, each))
	return func(value int64) { check(source.Publish(oneWay, value)) }
}

// join returns when all sinks have subscribed to f.
func join(f api.Feed, subscribe func(api.Feed, context.Context, api.Sink) error, all []api.Sink) {
	for _, sub := range all {
		vat.Start(background, func(ctx context.Context) error {
			err := subscribe(f, ctx, sub)
			assert(exc.IsType(err, exc.Disconnected), err.Error())
			return nil
		})
	}
	assert(must(f.Count(background)) == int64(len(all)), "subscribers are missing") // Subscribe doesn't confirm.
}

// Messages to many remote actors

func (h *host) Enlist(_ context.Context, receiver api.Sink) error {
	h.receivers = append(h.receivers, receiver)
	return nil
}

func (h *host) SendAll(ctx context.Context, value int64) error {
	ctx = vat.OneWay(ctx)
	for _, r := range h.receivers {
		check(r.Receive(ctx, value))
	}
	return nil
}

func (s *vatwork) enlist(address string, receivers int, each tally) func(int64) {
	sender := api.Host(s.feedAt(address))
	for _, r := range s.sinks(receivers, each) {
		check(sender.Enlist(background, r))
	}
	return func(value int64) { check(sender.SendAll(oneWay, value)) }
}

// References in calls

type holder struct{ held api.Holder }

func (h *holder) Set(_ context.Context, x api.Holder) error { h.held = x; return nil }
func (h *holder) Get(context.Context) (api.Holder, error)   { return h.held, nil }

func (s *vatwork) holder() api.Holder {
	return must(vat.Spawn[api.Holder](s.vat, api.HolderMethods, func() api.HolderServer { return new(holder) }))
}

func (s *vatwork) passReference(n int) {
	h, x := s.holder(), s.holder()
	for range n {
		check(h.Set(background, x))
	}
	got := h.Get(background)
	assert(got.Resolve(background) == nil && got.IsSame(x), "it is another reference")
	finish(int64(n))
}

func (s *vatwork) returnReference(n int) {
	h, x, got := s.holder(), s.holder(), api.Holder{}
	check(h.Set(background, x))
	for range n {
		got = h.Get(background)
		check(got.Resolve(background))
	}
	assert(got.IsSame(x), "it is another reference")
	finish(int64(n))
}
