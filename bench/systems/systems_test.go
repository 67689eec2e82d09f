package systems

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/vatwork/vatwork/bench/wire"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// start starts a server, and returns a caller. Both end with the test.
func start(t *testing.T, s *System, over Transport, host string) (Caller, string) {
	t.Helper()
	server, err := s.Serve(over, host)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { wantNoError(t, server.Close()) })
	c, err := s.Dial(t.Context(), over, server.Addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { wantNoError(t, c.Close()) })
	return c, server.Addr
}

func wantNoError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

func TestCalls(t *testing.T) {
	for name, s := range All {
		for _, over := range []Transport{TCP, TLS, Unix} {
			if (s == VatworkNode || s == VatworkCluster || s == VatworkBusy) && over != TLS {
				continue
			}
			t.Run(name+"/"+string(over), func(t *testing.T) {
				c, _ := start(t, s, over, "")
				for _, size := range []int{0, 16, 100_000} {
					wantNoError(t, c.Echo(t.Context(), make([]byte, size)))
				}
				wantNoError(t, c.Stream(t.Context(), make([]byte, 1000), 10))
			})
		}
	}
}

func TestBrokers(t *testing.T) {
	for _, s := range []*System{Vatwork, VatworkProxied, VatworkActors, VatworkCapnpGo, GoCapnp} {
		for _, over := range []Transport{TCP, TLS} {
			t.Run(s.Name+"/"+string(over), func(t *testing.T) {
				_, host := start(t, s, over, "")
				broker, _ := start(t, s, over, host)
				useBroker(t, broker.(Object))
				if s == Vatwork || s == VatworkProxied {
					wantNoError(t, broker.(Object).Stock(t.Context(), 1))
					wantNoError(t, PipelinedHandoff(t.Context(), broker.(Object), []byte("given")))
					if PipelinedHandoff(t.Context(), broker.(Object), nil) == nil {
						t.Error("PipelinedHandoff succeeded with an empty stock")
					}
				}
				if s == Vatwork {
					for range 3 {
						wantNoError(t, Scenario(t.Context(), broker.(Object)))
					}
				}
			})
		}
	}
}

func useBroker(t *testing.T, broker Object) {
	t.Helper()
	ctx := t.Context()
	wantNoError(t, broker.Stock(ctx, 3))
	for range 3 {
		wantNoError(t, Handoff(ctx, broker, []byte("given")))
	}
	if Handoff(ctx, broker, nil) == nil {
		t.Error("Handoff succeeded with an empty stock")
	}
	for _, source := range []wire.Source{wire.SourceNew, wire.SourceHost, wire.SourceCopies, wire.SourceTails} {
		x, err := broker.Get(ctx, source)
		if err != nil {
			t.Fatal(err)
		}
		wantNoError(t, x.Echo(ctx, []byte("forward")))
		wantNoError(t, x.Close())
	}
}

// TestHold calls a server while this process holds many of its objects.
func TestHold(t *testing.T) {
	for _, s := range []*System{Vatwork, GoCapnp} {
		c, _ := start(t, s, TCP, "")
		held, err := Hold(1000, func() (Object, error) { return c.(Object).Get(t.Context(), wire.SourceNew) })
		if err != nil || len(held) != 1000 {
			t.Fatalf("%s: %d objects, error %v", s.Name, len(held), err)
		}
		wantNoError(t, held[999].Echo(t.Context(), []byte("held")))
		wantNoError(t, held.Close())
	}
}
