package names

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// A guestbook counts how often each name was greeted, over all hosts.
type guestbook struct {
	mu    sync.Mutex
	names map[string]int
}

// bookkeeper is a greeter that keeps a guestbook. It greets "slow" when goOn is closed.
type bookkeeper struct {
	*guestbook
	goOn chan struct{}
}

func (b bookkeeper) Greet(ctx context.Context, call greeting.Greeter_greet) error {
	name, err := call.Args().Name()
	if err != nil {
		return err
	}
	b.mu.Lock()
	b.names[name]++
	b.mu.Unlock()
	if name == "slow" {
		call.Go()
		select {
		case <-b.goOn:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

func call(ctx context.Context, g greeting.Greeter, name string) error {
	answer, release := g.Greet(ctx, func(p greeting.Greeter_greet_Params) error { return p.SetName(name) })
	defer release()
	_, err := answer.Struct()
	return err
}

// serve publishes a bookkeeper at a node.
func (tc *testCluster) serve(at string, b bookkeeper) {
	tc.t.Helper()
	if err := tc.nodes[at].publish(tc.t.Context(), "book", capnp.Client(greeting.Greeter_ServerToClient(b))); err != nil {
		tc.t.Fatal(err)
	}
}

// leave stops a node in good order.
func (tc *testCluster) leave(name string) {
	tc.t.Helper()
	for _, n := range tc.nodes {
		if n.name != name && n.registry != nil {
			n.registry.Departed(id(name), "has left")
		}
	}
	n := tc.nodes[name]
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	n.registry.Retire(ctx)
	n.registry.Close()
	if err := n.vat.Shutdown(ctx); err != nil {
		tc.t.Errorf("Shutdown() of %s = %v", name, err)
	}
}

// find returns a live reference to the bookkeeper, as a program at a node gets it.
func (tc *testCluster) find(at string) greeting.Greeter {
	n := tc.nodes[at]
	return Find[greeting.Greeter](n.vat, n.registry.Local, "book")
}

// TestFindRollingRestart restarts the host again and again, while clients call it. No call is lost,
// and none runs twice.
func TestFindRollingRestart(t *testing.T) {
	longtests.Extra(t)
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "host", "client", "other")
		defer tc.close()
		book := &guestbook{names: map[string]int{}}
		tc.serve("host", bookkeeper{guestbook: book})
		var callers sync.WaitGroup
		stop := make(chan struct{})
		const many = 8
		made := make([]int, many)
		for i := range many {
			g := tc.find([]string{"client", "other"}[i%2])
			callers.Go(func() {
				defer g.Release()
				for ; ; made[i]++ {
					select {
					case <-stop:
						return
					default:
					}
					if err := call(t.Context(), g, fmt.Sprint(i, " ", made[i])); err != nil {
						t.Errorf("call %d of client %d = %v", made[i], i, err)
					}
					time.Sleep(time.Duration(50+i) * time.Microsecond) // advances the fake clock
				}
			})
		}
		for range 20 {
			time.Sleep(time.Millisecond)
			tc.leave("host")
			time.Sleep(time.Second)
			tc.start("host")
			tc.meet("host", "client")
			tc.meet("host", "other")
			tc.serve("host", bookkeeper{guestbook: book})
		}
		close(stop)
		callers.Wait()
		total := 0
		for i, n := range made {
			total += n
			for k := range n {
				if got := book.names[fmt.Sprint(i, " ", k)]; got != 1 {
					t.Errorf("call %d of client %d has run %d times", k, i, got)
				}
			}
		}
		if total != len(book.names) || total < 20*many {
			t.Errorf("%d calls were made, and %d have run", total, len(book.names))
		}
	})
}

// TestFindHostStops stops a host that runs a call. The call ends there, and later ones wait for the
// next host.
func TestFindHostStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a", "b", "client")
		defer tc.close()
		book := &guestbook{names: map[string]int{}}
		old := bookkeeper{book, make(chan struct{})}
		tc.serve("a", old)
		g := tc.find("client")
		defer g.Release()
		slow := make(chan error, 1)
		go func() { slow <- call(t.Context(), g, "slow") }()
		synctest.Wait()
		left := make(chan struct{})
		go func() { defer close(left); tc.leave("a") }()
		later := make(chan error, 1)
		synctest.Wait()
		go func() { later <- call(t.Context(), g, "later") }()
		synctest.Wait()
		if len(slow)+len(later) > 0 || book.names["later"] > 0 {
			t.Errorf("a call has returned without a host: %d calls of the first, %d of the second; %v", len(slow), len(later), book.names)
		}
		tc.serve("b", bookkeeper{guestbook: book})
		if err := <-later; err != nil {
			t.Errorf("the call at the new host = %v", err)
		}
		close(old.goOn)
		if err := <-slow; err != nil {
			t.Errorf("the call in flight = %v", err)
		}
		<-left
	})
}

// TestFindAtRetiredHost looks up a name at its host, which is stopping. Only the host itself still gets the object.
func TestFindAtRetiredHost(t *testing.T) {
	tc := newTestCluster(t, "a")
	tc.guest("x")
	tc.serve("a", bookkeeper{guestbook: newGuestbook()})
	tc.nodes["a"].registry.Retire(t.Context())
	_, err := Lookup[greeting.Greeter](t.Context(), tc.at("x", "a"), "book")
	wantError(t, err, exc.Disconnected, "closing")
	own, err := Lookup[greeting.Greeter](t.Context(), tc.own("a"), "book")
	if err != nil {
		t.Errorf("Lookup() of the host = %v", err)
	}
	own.Release()
}

// TestFindHostLost kills a host. The call that it runs fails, and later ones wait for the next host.
func TestFindHostLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a", "b", "client")
		defer tc.close()
		book := &guestbook{names: map[string]int{}}
		tc.serve("a", bookkeeper{guestbook: book})
		g := tc.find("client")
		defer g.Release()
		slow := make(chan error, 1)
		go func() { slow <- call(t.Context(), g, "slow") }()
		synctest.Wait()
		tc.nodes["a"].close()
		wantError(t, <-slow, exc.Disconnected, "closing")
		synctest.Wait()
		for _, name := range []string{"b", "client"} {
			tc.nodes[name].registry.Departed(id("a"), "has failed")
		}
		tc.serve("b", bookkeeper{guestbook: book})
		if err := call(t.Context(), g, "later"); err != nil || book.names["slow"] != 1 {
			t.Errorf("the call at the new host = %v; have run: %v", err, book.names)
		}
	})
}

// TestFindAfterPartition finds a host again as soon as its node is back, even though look-ups failed before the cluster
// noticed the partition, and the first attempts after it fail, too.
func TestFindAfterPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a", "b")
		defer tc.close()
		tc.serve("a", bookkeeper{guestbook: newGuestbook()})
		n, failures := tc.nodes["b"], 0
		g := FindBehind[greeting.Greeter](n.vat, n.registry.Local, "book", func(_ context.Context, c ref.Ref) (ref.Ref, error) {
			if failures > 0 {
				failures--
				return ref.Ref{}, disconnected("an old session has ended")
			}
			return c, nil
		})
		defer g.Release()
		if err := Ready(t.Context(), g); err != nil {
			t.Fatal(err)
		}
		there, back := tc.memory.Link(id("b"), id("a")), tc.memory.Link(id("a"), id("b"))
		there.Hold()
		back.Hold()
		tc.nodes["b"].vat.EndSession(id("a"), "cut off")
		time.Sleep(time.Minute)
		tc.part("a", "b")
		time.Sleep(time.Minute)
		synctest.Wait()
		failures = 3
		there.Free()
		back.Free()
		healed := time.Now()
		tc.meet("a", "b")
		if err := Ready(t.Context(), g); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(healed); took > time.Second {
			t.Errorf("the host was found %v after its node had come back, want at once", took)
		}
	})
}

// TestFindBrokenObject finds an object that is broken from the beginning. The attempts to get another one become rare.
func TestFindBrokenObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a", "client")
		defer tc.close()
		tc.serve("a", bookkeeper{guestbook: newGuestbook()})
		n := tc.nodes["client"]
		attempts := 0
		g := FindBehind[greeting.Greeter](n.vat, n.registry.Local, "book", func(context.Context, ref.Ref) (ref.Ref, error) {
			if attempts++; attempts > 100 {
				return ref.Ref{}, errors.New("too many attempts")
			}
			return ref.Broken(errors.New("broken")), nil
		})
		time.Sleep(time.Minute)
		g.Release()
		synctest.Wait()
		if attempts < 5 || attempts > 100 {
			t.Errorf("%d attempts in a minute, want some 20", attempts)
		}
	})
}

// TestReadyWithoutFuture waits for a live reference that can no longer get a host.
func TestReadyWithoutFuture(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a", "client")
		defer tc.close()
		tc.serve("a", bookkeeper{guestbook: newGuestbook()})
		n := tc.nodes["client"]
		refused := FindBehind[greeting.Greeter](n.vat, n.registry.Local, "book", func(context.Context, ref.Ref) (ref.Ref, error) {
			return ref.Ref{}, errors.New("revoked")
		})
		defer refused.Release()
		orphan := Find[greeting.Greeter](n.vat, n.registry.Local, "nothing")
		defer orphan.Release()
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if err := Ready(ctx, refused); err == nil || ctx.Err() != nil || !strings.Contains(err.Error(), "revoked") {
			t.Errorf("Ready() of a reference that was refused = %v, want the reason at once", err)
		}
		n.close()
		if err := Ready(ctx, orphan); err == nil || ctx.Err() != nil || !strings.Contains(err.Error(), "its vat is closing") {
			t.Errorf("Ready() after the end of the vat = %v, want the reason at once", err)
		}
		if err := Ready(ctx, greeting.Greeter{}); err == nil {
			t.Error("Ready() of null = nil, want an error")
		}
		for now := range Connections(ctx, orphan) {
			if now.Err == nil {
				t.Errorf("Connections() after the end of the vat yields %+v", now)
			}
		}
		if ctx.Err() != nil {
			t.Error("Connections() has not ended with the vat")
		}
	})
}

// TestFindState waits for a name that nobody has published, and follows its connection.
func TestFindState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a", "client")
		defer tc.close()
		g := tc.find("client")
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if err := Ready(ctx, g); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), `no such name: "book"`) {
			t.Errorf("Ready() without a host = %v, want %v and the reason", err, context.DeadlineExceeded)
		}
		ctx, cancel = context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if err := call(ctx, g, "nobody"); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), `calls wait now: no such name: "book"`) {
			t.Errorf("a call without a host = %v, want %v and the reason", err, context.DeadlineExceeded)
		}
		next, stop := iter.Pull(Connections(t.Context(), g))
		defer stop()
		if now, _ := next(); len(now.Nodes) > 0 || now.Err == nil {
			t.Errorf("Connections() without a host yields %+v", now)
		}
		book := &guestbook{names: map[string]int{}}
		tc.serve("a", bookkeeper{guestbook: book})
		if err := Ready(t.Context(), g); err != nil {
			t.Errorf("Ready() = %v", err)
		}
		if now, _ := next(); len(now.Nodes) != 1 || now.Nodes[0] != "a" || now.Err != nil {
			t.Errorf("Connections() yields %+v, want node a", now)
		}
		tc.leave("a")
		if now, _ := next(); len(now.Nodes) > 0 || now.Err == nil {
			t.Errorf("Connections() after the end of the host yields %+v", now)
		}
		g.Release()
		stop()
	})
}

// TestFindLogsLinkWithoutInternalName waits for the name through which links are restored, which the program never uses.
func TestFindLogsLinkWithoutInternalName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a")
		defer tc.close()
		var log bytes.Buffer
		client := tc.startVat("client", vat.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		directory := func() Directory { return Directory(client.vat.Bootstrap(t.Context(), id("down"))) }
		g := Find[greeting.Greeter](client.vat, directory, storeapi.GrantsName)
		defer g.Release()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_ = Ready(ctx, g)
		synctest.Wait()
		if text := log.String(); !strings.Contains(text, "cannot reach a node") || strings.Contains(text, storeapi.GrantsName) {
			t.Errorf("the log has:\n%s", text)
		}
	})
}

// TestFindLogs logs that calls wait for a name, warns when that takes longer than a restart, and logs that the name was found.
func TestFindLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a")
		defer tc.close()
		var log bytes.Buffer
		client := tc.startVat("client", vat.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		directory := func() Directory { return Directory(client.vat.Bootstrap(t.Context(), id("a"))) }
		g := Find[greeting.Greeter](client.vat, directory, "book")
		defer g.Release()
		ready := make(chan error)
		go func() { ready <- Ready(t.Context(), g) }()
		time.Sleep(time.Minute)
		tc.serve("a", bookkeeper{guestbook: newGuestbook()})
		if err := <-ready; err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		for _, want := range []string{"level=INFO msg=\"name not found", "level=WARN msg=\"name not found", "name found"} {
			if n := strings.Count(log.String(), want); n != 1 {
				t.Errorf("the log has %q %d times, want once:\n%s", want, n, &log)
			}
		}
	})
}

// TestFindLogsSilentNode logs that calls wait for a directory that does not answer. Then each attempt takes seconds.
func TestFindLogsSilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "a")
		defer tc.close()
		var log bytes.Buffer
		client := tc.startVat("client", vat.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		tc.memory.Link(id("a"), id("client")).Hold()
		directory := func() Directory { return Directory(client.vat.Bootstrap(t.Context(), id("a"))) }
		g := Find[greeting.Greeter](client.vat, directory, "book")
		defer g.Release()
		time.Sleep(3 * Patience)
		synctest.Wait()
		if want := "calls are waiting"; !strings.Contains(log.String(), want) {
			t.Errorf("the log is %q, want %q in it", &log, want)
		}
	})
}

// TestFinderLeavesSilentHost leaves a host that does not answer any more. Its references are released all the same.
func TestFinderLeavesSilentHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tc := newTestCluster(t, "client")
		defer tc.close()
		silent, resolver := vat.NewPromise[ref.Ref](tc.nodes["client"].vat)
		defer resolver.Reject(errUnused)
		left := make(chan struct{})
		go func() {
			defer close(left)
			(&finder{vat: tc.nodes["client"].vat}).leave(&offer{}, silent)
		}()
		select {
		case <-left:
		case <-time.After(2 * longestLeave):
			t.Errorf("leave() still waits after %v", 2*longestLeave)
		}
	})
}

// Other members tell a node nothing after it has left. It still needs the next hosts of the objects whose calls it forwards.
func TestLookupAfterLeave(t *testing.T) {
	tc := newTestCluster(t, "leaving", "host", "next")
	tc.publish(tc.own("host"), "moves", tc.nodes["host"].object(t))
	tc.wantGreeting(tc.own("leaving"), "moves", "host")
	tc.nodes["leaving"].registry.cfg.HasLeft = func() bool { return true }
	for _, name := range []string{"host", "next"} {
		tc.nodes[name].registry.Departed(id("leaving"), "has left")
	}

	tc.publish(tc.own("host"), "new", tc.nodes["host"].object(t))
	tc.wantGreeting(tc.own("leaving"), "new", "host")

	tc.nodes["host"].close()
	for _, name := range []string{"leaving", "next"} {
		tc.nodes[name].registry.Departed(id("host"), "has left")
	}
	tc.publish(tc.own("next"), "moves", tc.nodes["next"].object(t))
	tc.wantGreeting(tc.own("leaving"), "moves", "next")

	_, _, err := tc.nodes["leaving"].registry.Lookup(t.Context(), "unknown")
	wantError(t, err, exc.Failed, "no such name")
}
