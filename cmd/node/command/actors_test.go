//go:build unix

package command

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

// A stuckGreeter's calls last until they are canceled.
type stuckGreeter chan struct{}

func (began stuckGreeter) Greet(ctx context.Context, _ string) (string, error) {
	began <- struct{}{}
	<-ctx.Done()
	return "", ctx.Err()
}

// TestActorCommands finds a stuck call of another node and cancels it, and restarts and stops actors.
func TestActorCommands(t *testing.T) {
	v := newVillage(t)
	start := func(name string, join ...string) *vatwork.Node {
		node, err := vatwork.Start(t.Context(), vatwork.Config{Name: name, Data: v.data(name), Join: join, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { node.Close() })
		return node
	}
	shop, began := start("shop"), make(stuckGreeter)
	desk, err := vat.Spawn[greeting.Greeter](shop.Vat(), greeting.GreeterMethods, func() greeting.GreeterServer { return began }, vat.Named("desk"))
	if err != nil {
		t.Fatal(err)
	}
	defer desk.Release()
	if err := vatwork.Publish(t.Context(), shop, "desk", desk); err != nil {
		t.Fatal(err)
	}
	remote, result := vatwork.Find[greeting.Greeter](start("alice", shop.Member().GossipAddr()), "desk"), make(chan error, 1)
	defer remote.Release()
	go func() {
		_, err := remote.Greet(t.Context(), "")
		result <- err
	}()
	<-began

	var calls []vat.RunningCall
	if v.ask(&calls, "shop", "calls"); len(calls) != 1 || calls[0].Actor != "object/desk" || calls[0].Caller != "alice" {
		t.Fatalf("vatnode calls lists %+v, want the call of alice alone", calls)
	}
	id := calls[0].ID
	v.want(exitOK, id+"  object/desk  greeting.capnp:Greeter.greet  alice", "shop", "calls")
	v.want(exitOK, "Control.calls", "shop", "calls", "--all")
	v.want(exitOK, id, "shop", "calls", "--limit", "0")
	v.want(exitOK, "running control.capnp:Control.subtree", "shop", "tree")
	var tree vat.Node
	if v.ask(&tree, "shop", "tree"); strings.Contains(tree.String(), "@") {
		t.Errorf("the tree has a method without a name, or an empty address:\n%s", tree)
	}
	v.want(exitOK, "(alice)  open", "shop", "tree")
	v.want(exitOK, "transport", "shop", "tree", "session/alice")
	v.want(exitOK, id+" has run greeting.capnp:Greeter.greet", "shop", "tree", "object/desk")
	v.want(exitFailed, "is not a call", "shop", "cancel", "object/desk")
	v.want(exitOK, "", "shop", "cancel", id)
	if err := <-result; !errors.Is(err, vat.Interrupted) {
		t.Errorf("the canceled call ends with %v", err)
	}
	v.want(exitNotFound, "no actor or call has the id", "shop", "cancel", id)
	v.want(exitNotFound, "as in object/NAME", "shop", "restart", "dsek")
	v.want(exitOK, "", "shop", "restart", "object/desk")
	v.want(exitOK, "serving, restarts 1", "shop", "tree", "object/desk")
	v.want(exitOK, "", "shop", "stop", "session/alice")
	v.want(exitOK, "", "shop", "stop", "object/desk")
	v.want(exitNotFound, "no actor or call has the id", "shop", "tree", "object/desk")
	v.want(exitUsage, "ID is missing", "shop", "stop")
}

// slowLog is a log handler that delays the reply to "vatnode cancel": the node logs after it cancels the call, and before it
// replies. That exposes a stop that doesn't wait for the reply.
type slowLog struct{}

func (slowLog) Enabled(context.Context, slog.Level) bool { return true }
func (l slowLog) WithAttrs([]slog.Attr) slog.Handler     { return l }
func (l slowLog) WithGroup(string) slog.Handler          { return l }

func (slowLog) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "call canceled by a command" {
		time.Sleep(500 * time.Millisecond)
	}
	return nil
}

// TestCommandsReachStoppingNode lists and cancels the call that blocks a graceful stop. The cancel command must get its
// reply before the node closes.
func TestCommandsReachStoppingNode(t *testing.T) {
	v := newVillage(t)
	log := slog.New(slowLog{})
	shop, err := vatwork.Start(t.Context(), vatwork.Config{Name: "shop", Data: v.data("shop"), Grace: time.Hour, Logger: log})
	if err != nil {
		t.Fatal(err)
	}
	began, closed := make(stuckGreeter), make(chan error, 1)
	desk, err := vat.Spawn[greeting.Greeter](shop.Vat(), greeting.GreeterMethods, func() greeting.GreeterServer { return began })
	if err != nil {
		t.Fatal(err)
	}
	defer desk.Release()
	go func() { _, _ = desk.Greet(t.Context(), "") }()
	<-began
	go func() { closed <- shop.Close() }()
	for says := ""; !strings.Contains(says, "shutting down"); { // Other commands are refused.
		var code int
		if says, code = v.try("shop", "reload"); code == exitNotRunning {
			t.Fatalf("vatnode reload: %s", says)
		}
	}

	var calls []vat.RunningCall
	if v.ask(&calls, "shop", "calls"); len(calls) != 1 {
		t.Fatalf("vatnode calls lists %+v, want the stuck call", calls)
	}
	v.want(exitOK, calls[0].ID+" has run", "shop", "tree")
	if says, code := v.try("shop", "cancel", calls[0].ID); code != exitOK {
		t.Errorf("vatnode cancel: exit code %d: %s", code, says)
	}
	if err := <-closed; err != nil {
		t.Errorf("Close() = %v", err)
	}
}
