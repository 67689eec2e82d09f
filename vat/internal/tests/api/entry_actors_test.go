package api

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"github.com/asynkron/protoactor-go/actor"

	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/internal/testapi"
	"github.com/vatwork/vatwork/vat/kernel"
)

// A keeper returns a capability from Kept. Its method Wait returns when the test says so.
type keeper struct {
	testapi.Probe_Server
	kept    capnp.Client
	waiting chan struct{}
	goOn    chan struct{}
}

func (k *keeper) Note(context.Context, testapi.Probe_note) error { return nil }

func (k *keeper) Kept(_ context.Context, call testapi.Probe_kept) error {
	return giveBack(call, testapi.Probe(k.kept.AddRef()))
}

func (k *keeper) Wait(ctx context.Context, call testapi.Probe_wait) error {
	call.Go()
	k.waiting <- struct{}{}
	select {
	case <-k.goOn:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// A trio has three vats. Alice has sessions with Bob and Carol. The session with Bob has at least
// one entry in each table.
type trio struct {
	t         *testing.T
	alice     *vat.Vat
	bob       *vat.Vat
	atBob     *keeper
	atCarol   *keeper
	toBob     *transport.Link // from Alice; holds messages back
	carol     testapi.Probe
	wait      testapi.Reference_Future // Alice's call at Bob
	elsewhere testapi.Reference_Future // Alice's call at Carol
}

const patience = 10 * time.Second

func newTrio(t *testing.T) *trio {
	memory := transport.NewMemory()
	start := func(name string) (*vat.Vat, *keeper) {
		k := &keeper{waiting: make(chan struct{}, 1), goOn: make(chan struct{})}
		network, err := memory.Vat(name, transport.Config{Name: name})
		if err != nil {
			t.Fatal(err)
		}
		v, err := vat.New(vat.Config{
			Network: network, Directory: memory, Bootstrap: capnp.Client(testapi.Probe_ServerToClient(k)),
			Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { k.kept.Release(); kernel.Of(v).Abort() })
		return v, k
	}
	x := &trio{t: t}
	x.alice, _ = start("alice")
	x.bob, x.atBob = start("bob")
	var carol *vat.Vat
	carol, x.atCarol = start("carol")
	bob := testapi.Probe(x.alice.Bootstrap(t.Context(), x.bob.ID()))
	t.Cleanup(bob.Release)
	x.carol = testapi.Probe(x.alice.Bootstrap(t.Context(), carol.ID()))
	t.Cleanup(x.carol.Release)
	x.wait, x.elsewhere = x.callWait(bob, x.atBob), x.callWait(x.carol, x.atCarol)

	// An embargo at Alice: a promise of Bob's was called, and turns out to be at Alice. The Disembargo does not arrive.
	promise, resolver := vat.NewPromise[testapi.Probe](x.bob)
	x.atBob.kept = capnp.Client(promise)
	kept, release := bob.Kept(t.Context(), nil)
	t.Cleanup(release)
	if _, err := kept.Struct(); err != nil {
		t.Fatal(err)
	}
	_, release = kept.Probe().Note(t.Context(), nil)
	t.Cleanup(release)
	alice := testapi.Probe(x.bob.Bootstrap(t.Context(), x.alice.ID()))
	x.note(alice)
	x.toBob = memory.Link(x.alice.ID(), x.bob.ID())
	x.toBob.Hold()
	t.Cleanup(x.toBob.Free)
	resolver.Fulfill(alice)
	x.eventually("an embargo", func() bool { return x.alice.Tables().Embargoes == 1 })
	return x
}

func (x *trio) note(p testapi.Probe) {
	x.t.Helper()
	note, release := p.Note(x.t.Context(), nil)
	defer release()
	if _, err := note.Struct(); err != nil {
		x.t.Errorf("Note() = %v", err)
	}
}

func (x *trio) callWait(p testapi.Probe, k *keeper) testapi.Reference_Future {
	wait, release := p.Wait(x.t.Context(), nil)
	x.t.Cleanup(release)
	<-k.waiting
	return wait
}

func (x *trio) eventually(what string, is func() bool) {
	x.t.Helper()
	for end := time.Now().Add(patience); !is(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			x.t.Fatalf("no %s within %v\n%s%s", what, patience, x.alice.Tree(), x.bob.Tree())
		}
	}
}

// pids sets all[kind] to the id of the last actor of each kind below n. above is the id of n.
func pids(n vat.Node, above string, all map[string]string) map[string]string {
	for _, c := range n.Children {
		name := above + "/" + c.Name
		all[c.Kind] = name
		pids(c, name, all)
	}
	return all
}

// TestTreeHasProcesses checks that each node of Vat.Tree is an actor, under the same path.
func TestTreeHasProcesses(t *testing.T) {
	x := newTrio(t)
	for _, v := range []*vat.Vat{x.alice, x.bob} {
		system := v.ActorSystem()
		var check func(n vat.Node, id string)
		check = func(n vat.Node, id string) {
			answer, err := system.Root.RequestFuture(actor.NewPID(system.Address(), id), &actor.Touch{}, patience).Result()
			if touched, ok := answer.(*actor.Touched); !ok || touched.Who.Id != id {
				t.Errorf("%s answers %v, %v", id, answer, err)
			}
			for _, c := range n.Children {
				if c.Kind != "promise" {
					check(c, id+"/"+c.Name)
				}
			}
		}
		check(v.Tree(), "vat")
	}
}

// pidOf returns the PID of the last actor of a kind in the session between Alice and Bob.
func pidOf(v *vat.Vat, kind string) *actor.PID {
	var n vat.Node
	for _, c := range v.Tree().Children {
		if c.Kind == "session" && !strings.HasSuffix(c.Name, "carol") {
			c.Children = slices.DeleteFunc(c.Children, func(e vat.Node) bool { // all calls but the one of Wait
				return (e.Kind == "question" || e.Kind == "answer") && !strings.HasSuffix(e.Method, "@6") && !strings.HasSuffix(e.Method, ".wait")
			})
			n = vat.Node{Children: []vat.Node{c}}
		}
	}
	return v.PID(pids(n, "vat", map[string]string{})[kind])
}

func inspect(v *vat.Vat, pid *actor.PID) (vat.Node, error) {
	response, err := v.ActorSystem().Root.RequestFuture(pid, &vat.Inspect{}, patience).Result()
	n, _ := response.(vat.Node)
	return n, err
}

// TestEntryActors inspects, watches and stops each kind of actor of a session. The session with Carol is not affected,
// and the one with Bob ends only if it is stopped itself, or its transport.
func TestEntryActors(t *testing.T) {
	for _, tt := range []struct {
		kind, state string
		isAtBob     bool
	}{
		{"question", "asked", false}, {"answer", "running", true}, {"import", "references", false},
		{"export", "settled", true}, {"embargo", "standing", false}, {"transport", "queued", false}, {"session", "open", false},
	} {
		for _, how := range []string{"stopped", "poisoned"} {
			t.Run(tt.kind+" "+how, func(t *testing.T) {
				x := newTrio(t)
				v := x.alice
				if tt.isAtBob {
					v = x.bob
				}
				pid, root := pidOf(v, tt.kind), v.ActorSystem().Root
				if n, err := inspect(v, pid); err != nil || n.Kind != tt.kind || !strings.Contains(n.State, tt.state) {
					t.Errorf("%s reports %+v, %v; want the state %q", pid.Id, n, err, tt.state)
				}
				stop := root.StopFuture
				if how == "poisoned" {
					stop = root.PoisonFuture
				}
				if err := stop(pid).Wait(); err != nil {
					t.Fatalf("the watcher of %s got %v", pid.Id, err)
				}
				if _, err := inspect(v, pid); err != actor.ErrDeadLetter {
					t.Errorf("after its stop, %s answers with %v, want a dead letter", pid.Id, err)
				}
				x.toBob.Free()
				x.checkWait(tt.kind, pid)
				close(x.atCarol.goOn)
				if _, err := x.elsewhere.Struct(); err != nil {
					t.Errorf("a call of another session fails with %v", err)
				}
				again := testapi.Probe(x.alice.Bootstrap(t.Context(), x.bob.ID()))
				defer again.Release()
				x.note(again)
			})
		}
	}
}

// checkWait checks how Alice's call at Bob ends after an actor was stopped.
func (x *trio) checkWait(kind string, pid *actor.PID) {
	x.t.Helper()
	switch kind {
	case "session", "transport":
		if _, err := x.wait.Struct(); exc.TypeOf(err) != exc.Disconnected || !strings.Contains(err.Error(), pid.Id+" was stopped") {
			x.t.Errorf("the call fails with %v, want disconnected by %s", err, pid.Id)
		}
	case "question", "answer":
		if _, err := x.wait.Struct(); !errors.Is(err, vat.Interrupted) {
			x.t.Errorf("the call fails with %v, want it interrupted", err)
		}
	default:
		close(x.atBob.goOn)
		if _, err := x.wait.Struct(); err != nil {
			x.t.Errorf("the call fails with %v, although only an %s was stopped", err, kind)
		}
	}
}

// TestPIDNamesOneEntry shows that watchers learn of a call's ordinary end, and that a late Stop misses the next call
// with the same question id.
func TestPIDNamesOneEntry(t *testing.T) {
	x := newTrio(t)
	question := func() *actor.PID {
		for _, n := range x.alice.Entries("plain:carol", 10) {
			if n.Kind == "question" {
				return x.alice.PID("session/carol/" + n.Name)
			}
		}
		t.Fatalf("no question:\n%s", x.alice.Tree())
		return nil
	}
	first, root := question(), x.alice.ActorSystem().Root
	watching, ended := make(chan struct{}), make(chan string, 2)
	watcher := root.Spawn(actor.PropsFromFunc(func(ctx actor.Context) {
		switch msg := ctx.Message().(type) {
		case *actor.PID:
			ctx.Watch(msg)
			watching <- struct{}{}
		case *actor.Terminated:
			ended <- msg.Who.Id
		}
	}))
	defer root.Stop(watcher)
	root.Send(watcher, first)
	<-watching
	if n, err := inspect(x.alice, first); err != nil || n.State != "asked" || n.Method == "" || len(ended) > 0 {
		t.Errorf("the open question reports %+v, %v, and has ended %d times", n, err, len(ended))
	}
	x.atCarol.goOn <- struct{}{}
	if who := <-ended; who != first.Id {
		t.Errorf("the watcher was told of %s, want %s", who, first.Id)
	}

	next := x.callWait(x.carol, x.atCarol)
	id, _, _ := strings.Cut(first.Id, ".")
	if second := question(); second.Id == first.Id || !strings.HasPrefix(second.Id, id+".") {
		t.Errorf("the questions are %s and %s, want different names for one id", first.Id, second.Id)
	}
	for _, late := range []*actor.PID{first, x.alice.PID(first.Id)} { // The first one remembers its process.
		if err := root.StopFuture(late).Wait(); err != nil {
			t.Errorf("a late watcher got %v", err)
		}
	}
	x.atCarol.goOn <- struct{}{}
	if _, err := next.Struct(); err != nil {
		t.Errorf("the next call fails with %v", err)
	}
}
