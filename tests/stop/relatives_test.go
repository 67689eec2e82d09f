package stop_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

// A relative is an actor in a tree.
type relative struct{ shutdown func() }

func (relative) Greet(context.Context, string) (string, error) { return "", nil }
func (r relative) Shutdown()                                   { r.shutdown() }

// spawnFamily spawns an actor whose Shutdown method is f, and returns its relatives.
func (s stopTest) spawnFamily(n *vatwork.Node, f func()) map[string]greeting.Greeter {
	all := map[string]greeting.Greeter{}
	children := map[string][]string{"parent": {"older sibling", "self", "younger sibling"}, "self": {"child"}}
	var spawn func(parent vat.Parent, name string)
	spawn = func(parent vat.Parent, name string) {
		g, err := vat.SpawnActor[greeting.Greeter](parent, greeting.GreeterMethods, func(_ context.Context, self vat.Actor) (greeting.GreeterServer, error) {
			for _, child := range children[name] {
				spawn(self, child)
			}
			if name == "self" {
				return relative{f}, nil
			}
			return relative{func() {}}, nil
		})
		s.must(err)
		s.Cleanup(g.Release)
		all[name] = g
	}
	spawn(n.Vat(), "parent")
	return all
}

// TestShutdownCallsRelativesAndNames checks the list in docs/stopping.md: a Shutdown method reaches the receivers that stop
// after it, and Close reports its calls to the others.
func TestShutdownCallsRelativesAndNames(t *testing.T) {
	for receiver, want := range map[string]error{
		"older sibling": nil, "own name": nil, "other node's name": nil, "own name, found late": nil, "older sibling's name": nil,
		"parent": vatwork.ErrClosed, "child": vatwork.ErrClosed, "younger sibling": vatwork.ErrClosed,
		"name without a host": context.DeadlineExceeded,
	} {
		for _, hasShards := range []bool{false, true} {
			t.Run(fmt.Sprint(receiver, " shards=", hasShards), func(t *testing.T) {
				simulateStop(t, func(s stopTest) {
					one, called := s.Start("one"), make(chan error, 1)
					if hasShards {
						s.serveJobs(one, false, job{})
					}
					target := func(ctx context.Context) error { return calling(vatwork.Find[greeting.Greeter](one, "log"))(ctx) }
					family := s.spawnFamily(one, func() { called <- target(context.Background()) })
					switch receiver {
					case "own name":
						s.serve(one, "log", 0, nil)
						target = s.found(one, "log")
					case "own name, found late":
						s.serve(one, "log", 0, nil)
					case "older sibling's name":
						s.must(vatwork.Publish(s.Context(), one, "log", family["older sibling"]))
					case "other node's name":
						s.serve(s.Start("two"), "log", 0, nil)
					case "name without a host":
					default:
						target = calling(family[receiver])
					}
					time.Sleep(time.Second)
					closeErr := one.Close()
					if callErr := <-called; !errors.Is(closeErr, want) || (callErr == nil) != (want == nil) {
						s.Errorf("the call = %v, and Close() = %v; want %v", callErr, closeErr, want)
					}
				})
			})
		}
	}
}
