package systems

import (
	"context"

	"go.opentelemetry.io/otel/sdk/metric"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/stats/opentelemetry"
)

// bytesCodec encodes a *[]byte as its bytes.
type bytesCodec struct{}

func (bytesCodec) Marshal(v any) ([]byte, error) { return *v.(*[]byte), nil }

func (bytesCodec) Unmarshal(data []byte, v any) error {
	*v.(*[]byte) = append([]byte(nil), data...) // gRPC reuses data
	return nil
}

func (bytesCodec) Name() string { return "bytes" }

var echoService = grpc.ServiceDesc{
	ServiceName: "bench.Echo",
	HandlerType: (*any)(nil),
	Methods: []grpc.MethodDesc{{
		MethodName: "echo",
		Handler: func(_ any, _ context.Context, read func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
			data := new([]byte)
			return data, read(data)
		},
	}},
	Streams: []grpc.StreamDesc{{StreamName: "push", ClientStreams: true, Handler: takeAll}},
}

func takeAll(_ any, s grpc.ServerStream) error {
	for {
		var data []byte
		if err := s.RecvMsg(&data); err != nil {
			return s.SendMsg(new([]byte)) // the client has closed its side or the connection
		}
	}
}

const maxGRPCMessage = 64 << 20

// grpcSystem is a variant of grpc-go.
type grpcSystem struct{ hasMetrics, isBusy bool }

// grpcMetrics returns the options for metrics that are kept in memory, ready to be scraped.
func grpcMetrics() opentelemetry.Options {
	provider := metric.NewMeterProvider(metric.WithReader(metric.NewManualReader()))
	return opentelemetry.Options{MetricsOptions: opentelemetry.MetricsOptions{MeterProvider: provider}}
}

func (g grpcSystem) serve(t Transport, _ string) (*Server, error) {
	service := &echoService
	if g.isBusy {
		service = newBusyService()
	}
	if g.hasMetrics {
		return ServeGRPC(t, service, opentelemetry.ServerOption(grpcMetrics()))
	}
	return ServeGRPC(t, service)
}

// ServeGRPC serves a service whose messages are of type *[]byte.
func ServeGRPC(t Transport, service *grpc.ServiceDesc, options ...grpc.ServerOption) (*Server, error) {
	l, err := listen(t)
	if err != nil {
		return nil, err
	}
	s := grpc.NewServer(append(options, grpc.ForceServerCodec(bytesCodec{}), grpc.MaxRecvMsgSize(maxGRPCMessage))...)
	s.RegisterService(service, nil)
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()
	return &Server{l.Addr().String(), func() error { s.Stop(); return <-done }}, nil
}

func (g grpcSystem) dial(ctx context.Context, t Transport, addr string) (Caller, error) {
	var options []grpc.DialOption
	if g.hasMetrics {
		options = append(options, opentelemetry.DialOption(grpcMetrics()))
	}
	c, err := DialGRPC(t, addr, options...)
	if err != nil {
		return nil, err
	}
	return greet(ctx, grpcCaller{c})
}

// DialGRPC returns a client for a server of ServeGRPC.
func DialGRPC(t Transport, addr string, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	security, scheme := insecure.NewCredentials(), "passthrough:///"
	switch t {
	case TLS:
		security = credentials.NewTLS(clientTLS)
	case Unix:
		scheme = "unix:"
	}
	codec := grpc.WithDefaultCallOptions(grpc.ForceCodec(bytesCodec{}), grpc.MaxCallRecvMsgSize(maxGRPCMessage))
	return grpc.NewClient(scheme+addr, append(options, grpc.WithTransportCredentials(security), codec)...)
}

type grpcCaller struct{ *grpc.ClientConn }

func (c grpcCaller) Echo(ctx context.Context, data []byte) error {
	var got []byte
	err := c.Invoke(ctx, "/bench.Echo/echo", &data, &got)
	return checkEchoed(got, data, err)
}

func (c grpcCaller) Stream(ctx context.Context, data []byte, n int) error {
	s, err := c.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true}, "/bench.Echo/push")
	if err != nil {
		return err
	}
	for range n {
		if err := s.SendMsg(&data); err != nil {
			return err
		}
	}
	if err := s.CloseSend(); err != nil {
		return err
	}
	var nothing []byte
	return s.RecvMsg(&nothing)
}
