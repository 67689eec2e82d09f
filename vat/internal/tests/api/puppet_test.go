package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/api/ticker"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/ref"
)

// A troupe spawns puppets, and logs their starts and stops. A puppet is an actor that does what its caller says.
type troupe struct {
	*world
	vat *vat.Vat

	mu       sync.Mutex
	log      []string
	puppets  map[string]*puppet // the latest instance at each path
	refs     map[string]greeting.Greeter
	starts   map[string]int
	refusals map[string]int    // how many of the next constructors fail
	endings  map[string]string // a command for the next Shutdown

	constructed, shutDown int // instances
}

// A role describes a puppet and its children.
type role struct {
	name     string
	policy   actors.Policy
	children []role
}

type puppet struct {
	*troupe
	self     vat.Actor
	path     string
	instance int
	prices   []uint32 // of Update
}

func (w *world) troupe(name string) *troupe {
	return &troupe{world: w, vat: w.at(name).Vat, puppets: map[string]*puppet{}, refs: map[string]greeting.Greeter{},
		starts: map[string]int{}, refusals: map[string]int{}, endings: map[string]string{}}
}

func puppetMethods(all []ref.Method, p *puppet) []ref.Method {
	return ticker.SubscriberMethods(greeting.GreeterMethods(all, p), p)
}

var errRefused = errors.New("the constructor refuses")

func (tr *troupe) spawn(parent vat.Parent, r role, opts ...vat.SpawnOption) (greeting.Greeter, error) {
	path := ""
	x, err := vat.SpawnActor[greeting.Greeter](parent, puppetMethods, func(_ context.Context, self vat.Actor) (*puppet, error) {
		p, err := tr.construct(self)
		if err != nil {
			return nil, err
		}
		if path == "" {
			path = p.path
		}
		for _, child := range r.children {
			if _, err := tr.spawn(self, child); err != nil {
				return nil, err
			}
		}
		tr.mu.Lock()
		defer tr.mu.Unlock()
		tr.constructed++
		return p, nil
	}, append(opts, vat.Named(r.name), vat.Supervised(r.policy))...)
	if err == nil {
		tr.mu.Lock()
		defer tr.mu.Unlock()
		tr.refs[path] = x
	}
	return x, err
}

func (tr *troupe) construct(self vat.Actor) (*puppet, error) {
	path := strings.TrimPrefix(self.Name(), "object/")
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if tr.refusals[path] > 0 {
		tr.refusals[path]--
		tr.log = append(tr.log, "!"+path)
		return nil, errRefused
	}
	tr.starts[path]++
	tr.log = append(tr.log, "+"+path)
	tr.puppets[path] = &puppet{troupe: tr, self: self, path: path, instance: tr.starts[path]}
	return tr.puppets[path], nil
}

// mustSpawn spawns a top-level puppet, and forgets the log so far.
func (tr *troupe) mustSpawn(r role, opts ...vat.SpawnOption) greeting.Greeter {
	tr.Helper()
	x, err := tr.spawn(tr.vat, r, opts...)
	if err != nil {
		tr.Fatal(err)
	}
	tr.takeLog()
	return x
}

func (tr *troupe) ref(path string) greeting.Greeter {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.refs[path]
}

func (tr *troupe) puppet(path string) *puppet {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	return tr.puppets[path]
}

func (tr *troupe) note(event string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.log = append(tr.log, event)
}

func (tr *troupe) takeLog() string {
	synctest.Wait()
	tr.mu.Lock()
	defer tr.mu.Unlock()
	log := strings.Join(tr.log, " ")
	tr.log = nil
	return log
}

// wantLog checks the events since the last check: +path for a start, -path for a Shutdown, and !path for a failed start.
func (tr *troupe) wantLog(want string) {
	tr.Helper()
	if got := tr.takeLog(); got != want {
		tr.Errorf("the actors did %q, want %q", got, want)
	}
}

// wantInAnyOrder is like wantLog, for concurrent events. want is sorted.
func (tr *troupe) wantInAnyOrder(want string) {
	tr.Helper()
	if got := strings.Join(slices.Sorted(strings.FieldsSeq(tr.takeLog())), " "); got != want {
		tr.Errorf("the actors did %q, want %q", got, want)
	}
}

// tell calls the puppet at path.
func (tr *troupe) tell(path, command string) (string, error) {
	return tr.ref(path).Greet(tr.Context(), command)
}

// begin makes a call without waiting for it.
func (tr *troupe) begin(x greeting.Greeter, command string) (wait func() (string, error)) {
	var answer string
	done := vat.Start(tr.Context(), func(ctx context.Context) (err error) {
		answer, err = x.Greet(ctx, command)
		return err
	})
	synctest.Wait()
	return func() (string, error) {
		err := done()
		return answer, err
	}
}

// wantAnswer checks that x answers as want, which is a path and the number of the instance, such as a/b#2.
func (tr *troupe) wantAnswer(x greeting.Greeter, want string) {
	tr.Helper()
	if got, err := x.Greet(tr.Context(), ""); got != want || err != nil {
		tr.Errorf("Greet() = %q, %v, want %q", got, err, want)
	}
}

func (tr *troupe) wantText(what string, err error, want string) {
	tr.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		tr.Errorf("%s: %v, want an error with %q", what, err, want)
	}
}

const gameOver vat.ErrorCode = "game over"

// Greet follows the commands in script, and returns which instance has done that.
func (p *puppet) Greet(ctx context.Context, script string) (string, error) {
	for command := range strings.FieldsSeq(script) {
		if err := p.do(ctx, command); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%s#%d", p.path, p.instance), ctx.Err()
}

func (p *puppet) do(ctx context.Context, command string) error {
	switch command {
	case "panic":
		panic("on purpose")
	case "exit":
		runtime.Goexit()
	case "stop":
		p.self.Stop(gameOver)
	case "go":
		vat.Go(ctx)
	case "wait":
		<-ctx.Done()
		p.note("canceled")
		return ctx.Err()
	case "second":
		time.Sleep(time.Second)
	case "hang": // for longer than any timeout
		time.Sleep(time.Minute)
	}
	return nil
}

// Prices that make Update do something else than record them.
const (
	failPrice = 1<<31 + iota
	panicPrice
	slowPrice
	goPrice
	stopPrice
	exitPrice
)

func (p *puppet) Update(ctx context.Context, price uint32) error {
	switch price {
	case failPrice:
		return gameOver
	case panicPrice:
		return p.do(ctx, "panic")
	case exitPrice:
		return p.do(ctx, "exit")
	case slowPrice:
		return p.do(ctx, "second")
	case stopPrice:
		return p.do(ctx, "stop")
	case goPrice:
		vat.Go(ctx)
		return p.do(ctx, "wait")
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.prices = append(p.prices, price)
	return nil
}

func (p *puppet) wantPrices(want ...uint32) {
	p.Helper()
	synctest.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Equal(p.prices, want) {
		p.Errorf("%s got %d prices %.200s, want %d: %.200s", p.path, len(p.prices), fmt.Sprint(p.prices), len(want), fmt.Sprint(want))
	}
}

func (p *puppet) Shutdown() {
	p.mu.Lock()
	p.log = append(p.log, "-"+p.path)
	p.shutDown++
	command := p.endings[p.path]
	delete(p.endings, p.path)
	p.mu.Unlock()
	_ = p.do(context.Background(), command)
}

// from returns x as the vat with that name holds it. It passes x through a probe of the troupe's vat.
func (tr *troupe) from(name string, x greeting.Greeter) greeting.Greeter {
	tr.Helper()
	holder := tr.at(name)
	if holder.Vat == tr.vat {
		return x
	}
	hostName := strings.TrimPrefix(string(tr.vat.ID()), "plain:")
	host := tr.at(hostName)
	host.object.keep(testapi.Probe(vat.ToClient(tr.vat, x)))
	defer host.object.keep(testapi.Probe{})
	kept, release := holder.connected(hostName).Kept(tr.Context(), nil)
	defer release()
	results, err := kept.Struct()
	if err != nil {
		tr.Fatal(err)
	}
	remote := vat.FromClient[greeting.Greeter](holder.Vat, capnp.Client(results.Probe()).AddRef())
	tr.Cleanup(remote.Release)
	return remote
}

// withLimits changes the limits of a vat.
func withLimits(l vat.Limits) func(*vat.Config, *transport.Config) {
	return func(cfg *vat.Config, _ *transport.Config) { cfg.Limits = l }
}

// logged starts a vat, and returns a function that reads its log.
func (w *world) logged(name string) (*vat.Vat, func() string) {
	var log strings.Builder
	m := w.start(name, func(cfg *vat.Config, _ *transport.Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	return m.Vat, func() string {
		synctest.Wait()
		return log.String()
	}
}

// send sends one-way messages to a puppet.
func send(tr *troupe, x greeting.Greeter, prices ...uint32) {
	tr.Helper()
	for _, price := range prices {
		if err := ticker.Subscriber(x).Update(vat.OneWay(tr.Context()), price); err != nil {
			tr.Fatalf("Update(%d) = %v", price, err)
		}
	}
}
