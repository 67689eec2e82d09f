package narrow

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/nodetest"
	"github.com/vatwork/vatwork/saved"
	api "github.com/vatwork/vatwork/tests/conformance/conformanceapi"
	"github.com/vatwork/vatwork/vat"
)

// A sponge keeps its calls of Subscribe open until they are canceled.
type sponge struct{ sharer }

func (sponge) Subscribe(ctx context.Context, _ api.Receiver) error {
	vat.Go(ctx)
	<-ctx.Done()
	return ctx.Err()
}

// soak opens calls on x until one is refused, and returns that error. They end with ctx.
func soak(ctx context.Context, x api.Receiver) error {
	refused := make(chan error, 1)
	for range 1000 {
		for range 16 {
			go func() {
				select {
				case refused <- x.Subscribe(ctx, api.Receiver{}):
				default:
				}
			}()
		}
		time.Sleep(20 * time.Millisecond)
		if synctest.Wait(); len(refused) > 0 {
			return <-refused
		}
	}
	return nil
}

// TestRevokeAtLimit reaches a limit between a caller and carol, who has all the objects and links. Each kind of revocation then
// succeeds at the first attempt.
func TestRevokeAtLimit(t *testing.T) {
	for limit, limits := range map[string]vat.Limits{
		"Calls":     {Calls: 64},
		"CallBytes": {CallBytes: 64 << 10},
		"Questions": {Questions: 64, Answers: 64},
		"PeerBytes": {PeerBytes: 1 << 20},
	} {
		for _, caller := range []string{"member", "client"} {
			t.Run(limit+"/"+caller, func(t *testing.T) {
				nodetest.Simulate(t, func(t *testing.T, sim *nodetest.Simulation) { revokeAtLimit(t, sim, caller, limit, limits) })
			})
		}
	}
}

func revokeAtLimit(t *testing.T, sim *nodetest.Simulation, caller, limit string, limits vat.Limits) {
	ctx, s := t.Context(), sponge{sharer{new(recorder), make(chan string, 1)}}
	sim.Deploy("carol", func(ctx context.Context, node *vatwork.Node) error {
		open := func(context.Context, api.Empty) (api.ReceiverServer, error) { return s, nil }
		must(saved.Serve(ctx, node, saved.ServeOptions{}, saved.Implement(recorders, api.ReceiverMethods, open)))
		return vatwork.Publish(ctx, node, "carol", api.NewReceiver(s))
	}, func(c *vatwork.Config) { c.Limits = limits })
	carol := sim.Node("carol")
	defer must(saved.Open(ctx, carol, saved.Options{})).Close()

	var at vatwork.Finder
	if own := (vat.Limits{Questions: limits.Questions}); caller == "member" {
		sim.Deploy("bob", func(context.Context, *vatwork.Node) error { return nil }, func(c *vatwork.Config) { c.Limits = own })
		at = sim.Node("bob")
	} else {
		at = sim.Dial("alice", func(c *vatwork.ClientConfig) { c.Limits = own })
	}

	// Each revocation has a reference that works until then.
	type revocation struct {
		name   string
		x      api.Receiver
		revoke func() error
	}
	object := must(vatwork.Lookup[api.Receiver](ctx, at, "carol"))
	narrowed, grant, err := vat.Narrow(ctx, at.Vat(), object)
	check(err)
	all := []revocation{{"Grant.Revoke", narrowed, func() error { return grant.Revoke(ctx) }}}
	must(recorders.At(carol, "a").Written(ctx))
	for _, link := range []struct{ kind, uri string }{{"grant", <-s.links}, {"stored link", must(saved.SaveLink(ctx, carol, "recorder", "b"))}} {
		x := must(saved.Restore[api.Receiver](ctx, at, link.uri))
		derived := must(saved.Save(ctx, x))
		all = append(all, revocation{"Revoke of a link from a " + link.kind, must(saved.Restore[api.Receiver](ctx, at, derived)),
			func() error { return saved.Revoke(ctx, x, derived) }})
		if caller == "member" {
			all = append(all, revocation{"RevokeLink of a " + link.kind, x, func() error { return saved.RevokeLink(ctx, at, link.uri) }})
		}
	}
	for _, r := range all {
		check(call(ctx, r.x, 1))
	}

	soaking, release := context.WithCancel(ctx)
	defer release()
	for _, r := range all {
		if err := soak(soaking, object); !strings.Contains(fmt.Sprint(err), "Limits."+limit+" ") {
			t.Fatalf("the calls have ended with %v, want Limits.%s", err, limit)
		}
		if err := r.revoke(); err != nil {
			t.Errorf("%s: %v", r.name, err)
		}
	}
	release()
	time.Sleep(time.Second)
	check(call(ctx, object, 2))
	for _, r := range all {
		if err := call(ctx, r.x, 3); err == nil || errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after %s, a call has returned %v", r.name, err)
		}
	}
}
