package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

// hang is a method that waits for the end of its context, and sends the cause.
func hang(causes chan<- error) script {
	return func(ctx context.Context, name string) (string, error) {
		if name == "quick" {
			return "", nil
		}
		<-ctx.Done()
		causes <- context.Cause(ctx)
		return "", ctx.Err()
	}
}

// greetLater makes a call, and returns once it has got as far as it can.
func greetLater(ctx context.Context, g greeting.Greeter, name string) <-chan error {
	result := make(chan error, 1)
	go func() { result <- greetErr(ctx, g, name) }()
	synctest.Wait()
	return result
}

// TestRunningCalls has a chain of calls that ends in a stuck one. The list leads to it, and canceling it frees the others.
func TestRunningCalls(t *testing.T) {
	inHall(t, func(h *hall) {
		causes, one, two := make(chan error, 1), h.at("one"), h.at("two")
		disk := h.spawn("two", "disk", hang(causes))
		shop := h.give(h.spawn("two", "shop", disk.Greet), "two", "one")
		front := h.spawn("one", "front", shop.Greet)
		stuck := greetLater(h.Context(), disk, "stuck")
		time.Sleep(4 * time.Second)
		waiting := greetLater(h.Context(), front, "quick")
		time.Sleep(3 * time.Second)

		const method = "greeting.capnp:Greeter.greet"
		lines := func(v *member, n int) (all []string) {
			calls, more := v.RunningCalls(nil, n)
			for _, c := range calls {
				all = append(all, fmt.Sprintf("%s from %q, %d queued: %v", c.Actor, c.Caller, c.Queued, c))
			}
			return append(all, fmt.Sprint(more, " more"))
		}
		atDisk := `object/disk from "", 1 queued: call/1 has run ` + method + " for 7s"
		atShop := `object/shop from "one", 0 queued: call/2 has run ` + method + " for 3s and waits for " + method + " at object/disk (queued behind call/1)"
		atFront := `object/front from "", 0 queued: call/1 has run ` + method + " for 3s and waits for " + method + " at two"
		for _, tt := range [][2][]string{
			{lines(two, 10), {atDisk, atShop, "0 more"}}, {lines(two, 1), {atDisk, "1 more"}}, {lines(one, 10), {atFront, "0 more"}},
		} {
			if !slices.Equal(tt[0], tt[1]) {
				h.Errorf("the running calls are\n%q, want\n%q", tt[0], tt[1])
			}
		}

		if err := two.Cancel("call/1"); err != nil {
			h.Fatal(err)
		}
		if err, cause := <-stuck, <-causes; !errors.Is(err, vat.Interrupted) || !errors.Is(cause, vat.Interrupted) {
			h.Errorf("the caller gets %v, and the method %v; want both interrupted", err, cause)
		}
		if err := <-waiting; err != nil {
			h.Errorf("the call behind it fails with %v", err)
		}
		if err := two.Cancel("call/1"); !errors.Is(err, vat.ErrUnknownID) {
			h.Errorf("a second Cancel() = %v", err)
		}
	}, "one", "two")
}

// TestCancelPlainObject finds and cancels calls on an object that is no actor, by each kind of id.
func TestCancelPlainObject(t *testing.T) {
	inHall(t, func(h *hall) {
		causes, one, two := make(chan error, 1), h.at("one"), h.at("two")
		local := h.keep(vat.FromClient[greeting.Greeter](two.Vat, vat.ToClient(two.Vat, h.keep(greeting.NewGreeter(hang(causes))))))
		remote := h.give(local, "two", "one")
		listed := func(v *member) string {
			calls, _ := v.RunningCalls(nil, 1)
			if len(calls) == 0 || calls[0].Actor != "api.script" {
				h.Fatalf("the running calls are %+v", calls)
			}
			return calls[0].ID
		}
		entry := func(v *member, kind string) vat.Node {
			all := v.Tree().Children[0].Children
			return all[slices.IndexFunc(all, func(n vat.Node) bool { return n.Kind == kind })]
		}
		for name, cancel := range map[string]func() error{
			"call":     func() error { return two.Cancel(listed(two)) },
			"answer":   func() error { return two.Cancel(entry(two, "answer").ID) },
			"question": func() error { return one.Cancel(entry(one, "question").Name) },
		} {
			result := greetLater(h.Context(), remote, "stuck")
			if err := cancel(); err != nil {
				h.Fatalf("by %s: %v", name, err)
			}
			if err := <-result; !errors.Is(err, vat.Interrupted) {
				h.Errorf("by %s: the call ends with %v", name, err)
			}
			<-causes
			synctest.Wait()
		}
		stuck, queued := greetLater(h.Context(), local, "stuck"), greetLater(h.Context(), local, "quick")
		time.Sleep(time.Second)
		if err := errors.Join(two.Cancel(listed(two)), <-queued); err != nil || !errors.Is(<-stuck, vat.Interrupted) {
			h.Errorf("after Cancel() of a local call: %v", err)
		}
	}, "one", "two")
}

// spawnMatch spawns an actor with children, and returns those of its first instance.
func (h *hall) spawnMatch(name string, method script, names ...string) (children []greeting.Greeter) {
	match, err := vat.SpawnActor[greeting.Greeter](h.at("one").Vat, greeting.GreeterMethods,
		func(_ context.Context, self vat.Actor) (greeting.GreeterServer, error) {
			for _, name := range names {
				construct := func(context.Context, vat.Actor) (greeting.GreeterServer, error) { return method, nil }
				child, err := vat.SpawnActor[greeting.Greeter](self, greeting.GreeterMethods, construct, vat.Named(name))
				if err != nil {
					return nil, err
				}
				children = append(children, h.keep(child))
			}
			return method, nil
		}, vat.Named(name))
	if err != nil {
		h.Fatal(err)
	}
	h.keep(match)
	return slices.Clone(children)
}

// TestSubtree draws nested actors. Of many children, it shows the ones that need attention.
func TestSubtree(t *testing.T) {
	inHall(t, func(h *hall) {
		v := h.at("one")
		children := h.spawnMatch("match", func(ctx context.Context, name string) (string, error) {
			if name == "panic" {
				panic("no such\nmove")
			}
			<-ctx.Done()
			return "", nil
		}, "a", "b", "board", "clock", "d")
		h.spawn("one", "lobby", nil)
		ctx, cancel := context.WithCancel(h.Context())
		defer cancel()
		<-greetLater(ctx, children[2], "panic")
		greetLater(ctx, children[3], "")
		time.Sleep(7 * time.Second)
		tree, err := v.Subtree("object/match", 3)
		want := `object/match  serving
├── object/match/a  serving
├── object/match/board  serving, restarts 1
│     last failure at ` + time.Now().Add(-7*time.Second).Format(time.DateTime) + `: no such move
├── object/match/clock  serving, mailbox 1
│     call/1 has run greeting.capnp:Greeter.greet for 7s
└── and 2 more
`
		if err != nil || tree.String() != want {
			h.Errorf("Subtree() = %v\n%v\nwant\n%s", err, tree, want)
		}
		if whole := v.Tree(); len(whole.Children) != 2 || len(whole.Children[1].Children) != 5 || whole.Children[1].Children[2].Name != "board" {
			h.Errorf("the whole tree is\n%v", whole)
		}
		if tree, err := v.Subtree("object/lo", 3); err != nil || tree.String() != "vat  open\n└── object/lobby  serving\n" {
			h.Errorf("Subtree() of the beginning of an id = %v\n%v", err, tree)
		}
		for _, id := range []string{"object/x", "object/match/x", "session/", "/", "question/0.1", "\x00"} {
			if _, err := v.Subtree(id, 3); !errors.Is(err, vat.ErrUnknownID) {
				h.Errorf("Subtree(%q) = %v", id, err)
			}
		}
	}, "one")
}

// TestStopAndRestartByID gets past a method that ignores its context, stops actors of both sorts, and refuses wrong ids.
func TestStopAndRestartByID(t *testing.T) {
	inHall(t, func(h *hall) {
		v, ctx, never := h.at("one"), h.Context(), make(chan struct{})
		defer close(never)
		board := h.spawnMatch("match", func(_ context.Context, name string) (string, error) {
			if name == "stuck" {
				<-never
			}
			return "", nil
		}, "board")[0]
		remote := h.give(board, "one", "two")
		stuck, queued := greetLater(ctx, remote, "stuck"), greetLater(ctx, remote, "quick")
		if err := errors.Join(v.RestartActor(ctx, "object/match/board"), <-queued); err != nil || <-stuck == nil {
			h.Errorf("after the restart: %v", err)
		}
		for want, err := range map[string]error{
			"not a call": v.Cancel("object/match"), "but not canceled": v.Cancel("session/two"), "not restarted": v.RestartActor(ctx, "session/two"),
			"ends only with its program": v.StopActor(ctx, "vat"), "only be canceled": v.StopActor(ctx, "call/1"),
			"no running actor": v.StopActor(ctx, "object/mat"), "has this id": v.StopActor(ctx, ""),
		} {
			if err == nil || !strings.Contains(err.Error(), want) {
				h.Errorf("the error is %v, want %q", err, want)
			}
		}
		if err := v.StopActor(ctx, "vat/object/match"); err != nil {
			h.Error(err)
		}
		if err := greetErr(ctx, remote, "quick"); err == nil || !strings.Contains(err.Error(), "stopped") {
			h.Errorf("a call on the child of a stopped actor = %v", err)
		}
		if err := v.StopActor(ctx, "session/two/transport"); err != nil || v.sessions() > 0 {
			h.Errorf("StopActor() of a transport = %v\n%v", err, v.Tree())
		}
	}, "one", "two")
}
