package propsactor_test

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/asynkron/protoactor-go/actor"
	"github.com/asynkron/protoactor-go/router"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/vat"
)

// spawnFamily spawns an actor with a child, a grandchild and a pool.
func (r *rig) spawnFamily() *actor.PID {
	child := r.props("child", on{"Started": spawning("leaf", r.props("leaf", nil))})
	return r.spawn(r.props("a", on{"Started": func(c actor.Context) {
		spawning("child", child)(c)
		_, _ = c.SpawnNamed(router.NewRoundRobinPool(1, actor.WithFunc(r.receiver("routee", nil))), "pool")
	}}))
}

var varying = regexp.MustCompile(`\$\w+|at [-\d]+ [:\d]+`)

func (r *rig) wantTree(id string, width int, want string) {
	r.Helper()
	synctest.Wait()
	n, err := r.vat.Subtree(id, width)
	if got := varying.ReplaceAllString(n.String(), "*"); err != nil || got != strings.TrimPrefix(want, "\n") {
		r.Errorf("Subtree(%q) = %v, and\n%swant%s", id, err, got, want)
	}
}

func TestTree(t *testing.T) {
	withRig(t, func(r *rig) {
		r.spawnFamily()
		r.wantPanicked(r.below("child/leaf"), "bug")
		r.wantTree("object/a", 0, `
object/a  serving
└── object/a/actor  serving
    ├── object/a/actor/child  serving
    │   └── object/a/actor/child/leaf  serving, restarts 1
    │         last failure * a bug
    └── object/a/actor/pool/router  serving
        └── object/a/actor/pool/router/*  serving
`)
		r.send(r.below("child/leaf"), "slow")
		synctest.Wait()
		r.root.Stop(r.below("child"))
		r.wantTree("object/a/actor", 1, `
object/a/actor  serving
├── object/a/actor/child  stopping
│   └── object/a/actor/child/leaf  stopping, restarts 1
│         last failure * a bug
└── and 1 more
`)
	})
}

func TestOperatorActsOnTheActor(t *testing.T) {
	for _, id := range []string{"object/a", "object/a/actor"} {
		run(t, id, func(r *rig) {
			pid := r.spawn(r.props("a", nil))
			fixture.Check(r.T, r.vat.RestartActor(r.Context(), id))
			r.wantEcho(pid)
			r.send(pid, "slow", "queued")
			fixture.Check(r.T, r.vat.StopActor(r.Context(), id))
			r.want("a", "Started Restarting Started hi slow queued Stopping Stopped")
			if err := r.vat.StopActor(r.Context(), id); !errors.Is(err, vat.ErrUnknownID) {
				r.Errorf("a second StopActor() = %v", err)
			}
		})
	}
}

func TestOldInstanceGetsNoMessageWhileItsChildrenStop(t *testing.T) {
	withRig(t, func(r *rig) {
		pid := r.spawnFamily()
		r.send(r.below("child"), "slow")
		synctest.Wait()
		fixture.Check(r.T, r.vat.RestartActor(r.Context(), "object/a"))
		r.wantEcho(pid)
		r.want("a", "Started Restarting Terminated Terminated Started hi")
	})
}

func TestOperatorActsOnDescendants(t *testing.T) {
	withRig(t, func(r *rig) {
		const child = "object/a/actor/child"
		r.spawnFamily()
		fixture.WantError(r.T, r.vat.Cancel(child), "not a call")
		r.send(r.below("child/leaf"), "slow")
		synctest.Wait()
		fixture.Check(r.T, r.vat.RestartActor(r.Context(), child))
		r.wantEcho(r.below("child"))
		fixture.Check(r.T, r.vat.StopActor(r.Context(), child))
		r.want("child", "Started Restarting Terminated Started hi Stopping Terminated Stopped")
		r.want("a", "Started Terminated")
		r.wantGone(child)

		pool := fixture.Must(r.vat.Subtree("object/a/actor/pool/router", 0))
		for _, id := range []string{pool.ID, pool.Children[0].ID} {
			fixture.WantError(r.T, r.vat.StopActor(r.Context(), id), "part of a router")
			fixture.WantError(r.T, r.vat.RestartActor(r.Context(), id), "part of a router")
		}
		r.wantEcho(r.below("pool"))
	})
}

// The program's sender middleware on the root context must see none of the vat's own messages when the tree is listed.
func TestTreeBypassesRootMiddleware(t *testing.T) {
	withRig(t, func(r *rig) {
		r.parent(actors.Policy{}, func(vat.Actor) {})
		r.root.WithSenderMiddleware(func(next actor.SenderFunc) actor.SenderFunc {
			return func(c actor.SenderContext, to *actor.PID, e *actor.MessageEnvelope) {
				r.note("middleware", eventOf(e.Message))
				next(c, to, e)
			}
		})
		r.vat.Tree()
		r.want("middleware", "")
	})
}
