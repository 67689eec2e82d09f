package api

import (
	"context"
	"runtime"
	"testing"
	"testing/synctest"
	"weak"

	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/vat"
)

// A nest refers to its child, whose constructor refers to the nest.
type nest struct {
	greeting.GreeterServer
	child greeting.Greeter
}

func (n *nest) newChild(context.Context, vat.Actor) (greeting.GreeterServer, error) {
	return new(nest), nil
}

// TestStoppedActorsAreFreed checks that a stopped actor keeps none of the program's closures. They can lead back to a
// reference to the actor, and the garbage collector never frees a cycle with a finalizer.
func TestStoppedActorsAreFreed(t *testing.T) {
	children := map[string]func(vat.Actor, *nest) (greeting.Greeter, error){
		"actor": func(self vat.Actor, n *nest) (greeting.Greeter, error) {
			return vat.SpawnActor[greeting.Greeter](self, greeting.GreeterMethods, n.newChild)
		},
		"pool": func(self vat.Actor, n *nest) (greeting.Greeter, error) {
			return vat.SpawnPool[greeting.Greeter](self, 2, greeting.GreeterMethods, n.newChild)
		},
	}
	for name, spawnChild := range children {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(w *world) {
				v := w.at("alice").Vat
				var instances []weak.Pointer[nest]
				x, err := vat.SpawnActor[greeting.Greeter](v, greeting.GreeterMethods,
					func(_ context.Context, self vat.Actor) (_ greeting.GreeterServer, err error) {
						n := new(nest)
						instances = append(instances, weak.Make(n))
						n.child, err = spawnChild(self, n)
						return n, err
					})
				if err != nil {
					w.Fatal(err)
				}
				defer x.Release()
				if err := vat.Restart(w.Context(), v, x); err != nil {
					w.Fatal(err)
				}
				if err := vat.Stop(w.Context(), v, x, nil); err != nil {
					w.Fatal(err)
				}
				synctest.Wait()
				runtime.GC()
				for i, n := range instances {
					if n.Value() != nil {
						w.Errorf("instance %d is still in memory", i+1)
					}
				}
			}, "alice")
		})
	}
}
