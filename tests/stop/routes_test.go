package stop_test

import (
	"context"
	"maps"
	"slices"
	"testing"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/billing/jobapi"
	_ "github.com/vatwork/vatwork/internal/testutil/lightactors"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/walletapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

type call = func(context.Context) error

func (s stopTest) jobKind(like job) *saved.PlainKind[jobapi.Status] {
	return saved.KindOf("job", jobapi.JobMethods, func(_ context.Context, status jobapi.Status) (jobapi.JobServer, error) {
		return &job{status, like.work, like.wake}, nil
	})
}

func (s stopTest) openStore(n *vatwork.Node, kinds ...saved.AnyKind) {
	s.Helper()
	store, err := saved.Open(s.Context(), n, saved.Options{}, kinds...)
	s.must(err)
	s.Cleanup(func() { store.Close() })
}

// savedJob opens a store at n, and returns the URI of a job in it.
func (s stopTest) savedJob(n *vatwork.Node, like job) string {
	s.Helper()
	kind := s.jobKind(like)
	s.openStore(n, kind)
	uri, err := kind.Save(s.Context(), jobapi.Status{})
	s.must(err)
	return uri
}

// callingCapnp calls Greet as code from capnpc-go does.
func callingCapnp(c capnp.Client) call {
	method := greeting.GreeterMethods(nil, nil)[0].Method
	return func(ctx context.Context) error {
		answer, release := c.SendCall(ctx, capnp.Send{Method: method})
		defer release()
		_, err := answer.Struct()
		return err
	}
}

func lookUp(s stopTest, at *vatwork.Node) greeting.Greeter {
	g, err := vatwork.Lookup[greeting.Greeter](s.Context(), at, "stock")
	s.must(err)
	return g
}

func find(at *vatwork.Node) greeting.Greeter { return vatwork.Find[greeting.Greeter](at, "stock") }

func narrow(s stopTest, at *vatwork.Node, g greeting.Greeter) greeting.Greeter {
	g, _, err := vat.Narrow(s.Context(), at.Vat(), g, vat.MaxCalls(100))
	s.must(err)
	return g
}

func passOn(ctx context.Context, _ vat.ClientCall, next func(context.Context) error) error {
	return next(ctx)
}

// A route returns the call that node two makes to node one.
type route func(s stopTest, one, two *vatwork.Node) call

// nameRoutes use the kinds of references that names lead to.
var nameRoutes = map[string]route{
	"narrowed":      func(s stopTest, _, two *vatwork.Node) call { return calling(narrow(s, two, lookUp(s, two))) },
	"narrowed Find": func(s stopTest, _, two *vatwork.Node) call { return calling(narrow(s, two, find(two))) },
	"narrowed at host": func(s stopTest, one, two *vatwork.Node) call {
		s.must(vatwork.Publish(s.Context(), one, "narrow", narrow(s, one, lookUp(s, one))))
		return s.found(two, "narrow")
	},
	"FindBalanced": func(s stopTest, one, two *vatwork.Node) call {
		s.must(vatwork.Publish(s.Context(), one, "group", lookUp(s, one), vatwork.InGroup()))
		return calling(vatwork.FindBalanced[greeting.Greeter](two, "group"))
	},
	"new FindBalanced": func(s stopTest, one, two *vatwork.Node) call {
		s.must(vatwork.Publish(s.Context(), one, "group", lookUp(s, one), vatwork.InGroup()))
		return func(ctx context.Context) error {
			return calling(vatwork.FindBalanced[greeting.Greeter](two, "group"))(ctx)
		}
	},
	"Ready": func(_ stopTest, _, two *vatwork.Node) call {
		g := find(two)
		return func(ctx context.Context) error { return vatwork.Ready(ctx, g) }
	},
	"new Find": func(_ stopTest, _, two *vatwork.Node) call {
		return func(ctx context.Context) error { return calling(find(two))(ctx) }
	},
	"Find of a third node": func(s stopTest, _, two *vatwork.Node) call {
		three := s.Start("three")
		s.must(vatwork.Publish(s.Context(), three, "alias", find(three)))
		return s.found(two, "alias")
	},
}

// savedRoutes call saved and durable objects.
var savedRoutes = map[string]route{
	"Live": func(s stopTest, one, two *vatwork.Node) call {
		x := saved.Live[jobapi.Job](two, s.savedJob(one, job{}))
		return func(ctx context.Context) error { return x.Start(ctx, 0, 0) }
	},
	"Restore": func(s stopTest, one, two *vatwork.Node) call {
		uri := s.savedJob(one, job{})
		return func(ctx context.Context) error {
			x, err := saved.Restore[jobapi.Job](ctx, two, uri)
			if err != nil {
				return err
			}
			return x.Start(ctx, 0, 0)
		}
	},
	"link": func(s stopTest, one, two *vatwork.Node) call {
		s.serveJobs(one, true, job{})
		s.openStore(one)
		uri, err := saved.SaveLink(s.Context(), two, "job", "key")
		s.must(err)
		x := saved.Live[jobapi.Job](two, uri)
		return func(ctx context.Context) error { return x.Start(ctx, 0, 0) }
	},
	"grant": func(s stopTest, one, two *vatwork.Node) call {
		s.serveJobs(one, true, job{})
		link, err := (&walletapi.Granter{T: s.T, At: one}).SaveKey(s.Context(), "job", "key")
		s.must(err)
		x := saved.Live[jobapi.Job](two, link)
		return func(ctx context.Context) error { return x.Start(ctx, 0, 0) }
	},
	"saved.Lookup": func(s stopTest, one, two *vatwork.Node) call {
		s.serveJobs(one, true, job{})
		return func(ctx context.Context) error {
			x, err := saved.Lookup[jobapi.Job](ctx, two, "job", "key")
			if err != nil {
				return err
			}
			return x.Start(ctx, 0, 0)
		}
	},
	"saved.Keys": func(s stopTest, one, two *vatwork.Node) call {
		s.serveJobs(one, true, job{})
		return func(ctx context.Context) error {
			for _, err := range saved.Keys(ctx, two, "job") {
				return err
			}
			return nil
		}
	},
}

// senderRoutes differ in who makes the call, and how.
var senderRoutes = map[string]route{
	"capnpc-go": func(s stopTest, _, two *vatwork.Node) call {
		return callingCapnp(vat.ToClient(two.Vat(), lookUp(s, two)))
	},
	"capnpc-go Find": func(_ stopTest, _, two *vatwork.Node) call {
		return callingCapnp(vatwork.Find[capnp.Client](two, "stock"))
	},
	"interceptor": func(_ stopTest, _, two *vatwork.Node) call {
		return calling(vat.Intercept(two.Vat(), find(two), passOn))
	},
	"Tail": func(_ stopTest, _, two *vatwork.Node) call {
		g := find(two)
		return func(ctx context.Context) error { return greetInTail(ctx, g) }
	},
	"Start": func(s stopTest, _, two *vatwork.Node) call {
		next := s.found(two, "stock")
		return func(ctx context.Context) error { return vat.Start(ctx, next)() }
	},
	"WithoutCancel": func(s stopTest, _, two *vatwork.Node) call {
		next := s.found(two, "stock")
		return func(ctx context.Context) error { return next(context.WithoutCancel(ctx)) }
	},
	"Ask": func(s stopTest, _, two *vatwork.Node) call {
		next := s.found(two, "stock")
		p, err := vat.SpawnPrivate(two.Vat(), func(context.Context, vat.Actor) (*int, error) { return new(int), nil })
		s.must(err)
		return func(ctx context.Context) error {
			_, err := vat.Ask(ctx, p, func(_ *int, ctx context.Context) (int, error) { return 0, next(ctx) })
			return err
		}
	},
	"pool": func(s stopTest, _, two *vatwork.Node) call {
		next := s.found(two, "stock")
		g, err := vat.SpawnPool[greeting.Greeter](two.Vat(), 2, greeting.GreeterMethods,
			func(context.Context, vat.Actor) (greeting.GreeterServer, error) { return funcActor(next), nil })
		s.must(err)
		return calling(g)
	},
	"durable method": func(s stopTest, _, two *vatwork.Node) call {
		s.serveJobs(two, true, job{work: s.found(two, "stock")})
		return starting(two, "key", 1)
	},
	"durable constructor": func(s stopTest, _, two *vatwork.Node) call {
		next, keys := s.found(two, "stock"), ""
		_, err := saved.Serve(s.Context(), two, saved.ServeOptions{},
			saved.KindOf("job", jobapi.JobMethods, func(ctx context.Context, _ jobapi.Status) (jobapi.JobServer, error) { return &job{}, next(ctx) }))
		s.must(err)
		return func(ctx context.Context) error { keys += "x"; return starting(two, keys, 0)(ctx) }
	},
}

// TestCallbackRoutes stops node one while its work waits for node two, which calls it back by each kind of reference.
func TestCallbackRoutes(t *testing.T) {
	longtests.Slow(t)
	intercept := func(c *vatwork.Config) {
		c.ClientInterceptors = []vat.ClientInterceptor{passOn}
		c.ServerInterceptors = []vat.ServerInterceptor{func(ctx context.Context, _ vat.ServerCall, next call) error { return next(ctx) }}
	}
	for _, routes := range []map[string]route{nameRoutes, savedRoutes, senderRoutes} {
		for i, name := range slices.Sorted(maps.Keys(routes)) {
			t.Run(name, func(t *testing.T) {
				longtests.Half(t, i, 0)
				stopWithCallback(t, routes[name], func(*vatwork.Config) {})
			})
			t.Run(name+" intercepted", func(t *testing.T) { longtests.Half(t, i, 1); stopWithCallback(t, routes[name], intercept) })
		}
	}
}

func stopWithCallback(t *testing.T, back route, configure func(*vatwork.Config)) {
	simulateStop(t, func(s stopTest) {
		one, two := s.Start("one", configure), s.Start("two", configure)
		s.serve(one, "stock", 0, nil)
		s.serve(two, "prices", 0, back(s, one, two))
		s.serve(one, "orders", 2*time.Second, s.found(one, "prices"))
		order := s.found(two, "orders")
		s.must(order(s.Context()))
		done := s.begin(order)
		s.closeWithin(3*time.Second, one)
		if err := <-done; err != nil {
			s.Errorf("the order = %v", err)
		}
	})
}

// greetInTail makes a tail call of Greet for a method that ignores the greeting, and returns "" itself.
func greetInTail(ctx context.Context, g greeting.Greeter) error {
	method := greeting.GreeterMethods(nil, nil)[0].Method
	return ref.Run(ref.Begin(vat.Tail(ctx), g.Ref, &method, capnp.ObjectSize{}, 0))
}
