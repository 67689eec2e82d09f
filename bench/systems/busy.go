package systems

import (
	"context"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"

	nodes "github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/bench/wire"
	"github.com/vatwork/vatwork/vat"
)

// BusyTime is how long each call of VatworkBusy and GRPCMutex keeps a processor busy.
const BusyTime = 5 * time.Millisecond

// These systems serve one call at a time, and have metrics.
var (
	// VatworkBusy is like VatworkNode, with an actor that has default settings.
	VatworkBusy = register(System{"vatwork-busy", serveBusyActor, dialNode})
	// GRPCMutex is like GRPCMetrics, with a handler that locks a mutex. It skips calls that have expired by then.
	GRPCMutex = register(System{"grpc-mutex", grpcSystem{hasMetrics: true, isBusy: true}.serve, grpcSystem{hasMetrics: true}.dial})
)

type busyEcho struct{ echo }

func (busyEcho) Echo(_ context.Context, data []byte) ([]byte, error) {
	compute(uint32(BusyTime.Microseconds()))
	return data, nil
}

func serveBusyActor(t Transport, _ string) (*Server, error) {
	if t != TLS {
		return nil, errOnlyTLS
	}
	ctx, cancel := startTime()
	defer cancel()
	node, err := StartNode(ctx, true)
	if err != nil {
		return nil, err
	}
	x, err := vat.Spawn[wire.Echo](node.Vat(), wire.EchoMethods, func() wire.EchoServer { return busyEcho{} })
	if err == nil {
		err = nodes.Publish(ctx, node.Node, "echo", x)
	}
	if err != nil {
		return nil, errors.Join(err, node.Close())
	}
	return &Server{node.Member().GossipAddr(), node.Close}, nil
}

func newBusyService() *grpc.ServiceDesc {
	var mu sync.Mutex
	service := echoService
	service.Methods = []grpc.MethodDesc{{
		MethodName: "echo",
		Handler: func(_ any, ctx context.Context, read func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			var data []byte
			if err := read(&data); err != nil {
				return nil, err
			}
			mu.Lock()
			defer mu.Unlock()
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			data, err := busyEcho{}.Echo(ctx, data)
			return &data, err
		},
	}}
	return &service
}
