package systems

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/vatwork/vatwork/bench/wire"
)

// A Transport is a kind of connection.
type Transport string

// The transports.
const (
	TCP  Transport = "tcp"
	TLS  Transport = "tls" // 1.3, Ed25519
	Unix Transport = "unix"
)

// A System is an RPC system to measure. Its functions may be called from any goroutine.
type System struct {
	Name string // in reports
	// Serve starts a server with a wire.Echo. If the system has capabilities, the object is a wire.Peer. It is a broker if host is the
	// address of another server.
	Serve func(t Transport, host string) (*Server, error)
	// Dial connects to a server that Serve has started, and makes a first call. If the system has capabilities, it returns an Object.
	Dial func(ctx context.Context, t Transport, addr string) (Caller, error)
}

// A Caller calls one Echo. Its methods may be called from any goroutine, except for Close.
type Caller interface {
	// Echo makes one call, and checks that its result has the length of data.
	Echo(ctx context.Context, data []byte) error
	// Stream calls push with data n times, and returns when all calls have returned.
	Stream(ctx context.Context, data []byte, n int) error
	// Close releases the object. It also ends the connection of Dial.
	Close() error
}

// An Object is a Caller that can get more of them. See wire.Peer for its methods.
type Object interface {
	Caller
	Compute(ctx context.Context, d time.Duration) error
	Get(ctx context.Context, source wire.Source) (Object, error)
	Stock(ctx context.Context, n int) error
	// Chain calls foo, bar on its result, and creek on that of bar. If it waits, each call follows the previous one's result.
	Chain(ctx context.Context, waits bool) error
}

// Held has callers, connections or vats that are closed together.
type Held[C io.Closer] []C

// Close closes all.
func (h Held[C]) Close() error {
	var errs []error
	for _, c := range h {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

// Hold gets n callers or connections, many at a time.
func Hold[C io.Closer](n int, get func() (C, error)) (Held[C], error) {
	return Repeat(n, atOnce, func(int) (C, error) { return get() })
}

// atOnce is how many objects or connections are fetched at a time.
const atOnce = 256

// Repeat calls get for the numbers below n, at most limit at a time, and returns the results.
func Repeat[T any](n, limit int, get func(i int) (T, error)) ([]T, error) {
	results := make([]T, max(n, 0))
	var all errgroup.Group
	all.SetLimit(limit)
	for i := range results {
		all.Go(func() (err error) {
			results[i], err = get(i)
			return err
		})
	}
	return results, all.Wait()
}

// Handoff asks a broker for an object that its host has made, calls it once, and releases it.
func Handoff(ctx context.Context, broker Object, data []byte) error {
	x, err := broker.Get(ctx, wire.SourceStock)
	if err != nil {
		return err
	}
	return errors.Join(x.Echo(ctx, data), x.Close())
}

// checkEchoed returns err, or an error if the lengths of a call's result and data differ.
func checkEchoed(got, data []byte, err error) error {
	if err == nil && len(got) != len(data) {
		err = fmt.Errorf("the result has %d bytes, want %d", len(got), len(data))
	}
	return err
}

// All has the systems by name.
var All = map[string]*System{}

func register(s System) *System {
	All[s.Name] = &s
	return &s
}

// The systems.
var (
	Vatwork = register(vatwork{}.system("vatwork"))
	// VatworkProxied is Vatwork without handoffs and forwarded calls: every call passes through the broker.
	VatworkProxied = register(vatwork{isProxied: true}.system("vatwork-proxied"))
	// VatworkInPlace is Vatwork with a caller that reads results in the message, as the C++ library does.
	VatworkInPlace = register(vatwork{isInPlace: true}.system("vatwork-in-place"))
	// VatworkActors is Vatwork with a host whose objects are supervised actors.
	VatworkActors = register(vatwork{hasActors: true}.system("vatwork-actors"))
	// VatworkCapnpGo is Vatwork with the clients and servers of go-capnp.
	VatworkCapnpGo = register(vatwork{isCapnpGo: true}.system("vatwork-capnpc-go"))
	// GoCapnp is the rpc package of go-capnp. It has no handoffs: calls on a capability of a third vat pass through the broker.
	GoCapnp = register(System{"go-capnp", serveGoCapnp, dialGoCapnp})
	// GRPC is grpc-go. Its messages are plain bytes without protobuf, which is the fastest way to use it.
	GRPC = register(System{"grpc", grpcSystem{}.serve, grpcSystem{}.dial})
	// GRPCMetrics is GRPC with the default metrics of its OpenTelemetry plugin at both ends.
	GRPCMetrics = register(System{"grpc-metrics", grpcSystem{hasMetrics: true}.serve, grpcSystem{hasMetrics: true}.dial})
	// VatworkNode is two nodes with metrics, of which one calls the other's object by name. Closing either checks its counts.
	VatworkNode = register(System{"vatwork-node", serveNode, dialNode})
	// VatworkCluster is like VatworkNode, for handoffs: the host, the broker and the caller are members of one cluster.
	VatworkCluster = register(System{"vatwork-cluster", serveMember, dialMember})
	// Raw sends frames back and forth over plain connections. No RPC system can be faster. Each open call has its own connection.
	Raw = register(System{"raw", serveRaw, dialRaw})
)

// A Server runs until it is closed.
type Server struct {
	Addr  string
	Close func() error
}

func none() error { return nil }
