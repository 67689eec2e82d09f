package serving

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"io"
	"sync"

	"google.golang.org/grpc"

	"github.com/vatwork/vatwork/bench/serving/api"
	"github.com/vatwork/vatwork/bench/systems"
)

// The messages are raw bytes, which costs gRPC less than protobuf. A ticket is an encoded query, followed by the ID of a source. Each
// role connects to the earlier ones at its start.

const queryBytes = 12

// A grpcPart has the connections to the earlier roles, and the store's sources.
type grpcPart struct {
	conns map[Role]*grpc.ClientConn

	mu      sync.Mutex
	sources map[string][]byte
}

func startGRPC(_ context.Context, role Role, earlier []string) (Part, error) {
	g := &grpcPart{conns: map[Role]*grpc.ClientConn{}, sources: map[string][]byte{}}
	for i, addr := range earlier {
		c, err := systems.DialGRPC(systems.TLS, addr)
		if err != nil {
			return Part{}, err
		}
		g.conns[Roles[i]] = c
	}
	server, err := systems.ServeGRPC(systems.TLS, &grpc.ServiceDesc{
		ServiceName: "serving",
		Methods:     []grpc.MethodDesc{unary("open", g.open), unary("load", g.load), unary("start", g.start)},
		Streams:     []grpc.StreamDesc{{StreamName: "render", ServerStreams: true, Handler: g.render}},
	})
	if err != nil {
		return Part{}, err
	}
	p := Part{Addr: server.Addr, Close: func() (err error) {
		for _, c := range g.conns {
			err = errors.Join(err, c.Close())
		}
		return errors.Join(err, server.Close())
	}}
	if role == client {
		p.fetch = g.fetch
	}
	return p, nil
}

func unary(name string, f func(context.Context, []byte) ([]byte, error)) grpc.MethodDesc {
	return grpc.MethodDesc{MethodName: name, Handler: func(_ any, ctx context.Context, read func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
		var in []byte
		if err := read(&in); err != nil {
			return nil, err
		}
		out, err := f(ctx, in)
		return &out, err
	}}
}

func (g *grpcPart) call(ctx context.Context, at Role, method string, in []byte) (out []byte, err error) {
	err = g.conns[at].Invoke(ctx, method, &in, &out)
	return out, err
}

func (g *grpcPart) open(context.Context, []byte) ([]byte, error) {
	id, data := rand.Text(), make([]byte, sourceBytes)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.sources[id] = data
	return []byte(id), nil
}

func (g *grpcPart) load(_ context.Context, id []byte) ([]byte, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	defer delete(g.sources, string(id))
	return g.sources[string(id)], nil
}

func (g *grpcPart) start(ctx context.Context, query []byte) (ticket []byte, err error) {
	id, err := g.call(ctx, store, "/serving/open", nil)
	return append(query, id...), err
}

func (g *grpcPart) render(_ any, s grpc.ServerStream) error {
	var ticket []byte
	var q api.Query
	if err := s.RecvMsg(&ticket); err != nil {
		return err
	}
	le := binary.LittleEndian
	q.Items, q.ItemBytes, q.PauseMs = le.Uint32(ticket), le.Uint32(ticket[4:]), le.Uint32(ticket[8:])
	data, err := g.call(s.Context(), store, "/serving/load", ticket[queryBytes:])
	if err != nil {
		return err
	}
	return render(q, data, func(item []byte) error { return s.SendMsg(&item) })
}

func (g *grpcPart) fetch(ctx context.Context, q api.Query) (bytes int, _ error) {
	le := binary.LittleEndian
	ticket, err := g.call(ctx, front, "/serving/start", le.AppendUint32(le.AppendUint32(le.AppendUint32(nil, q.Items), q.ItemBytes), q.PauseMs))
	if err != nil {
		return 0, err
	}
	s, err := g.conns[worker].NewStream(ctx, &grpc.StreamDesc{ServerStreams: true}, "/serving/render")
	if err == nil {
		err = s.SendMsg(&ticket)
	}
	for err == nil {
		var item []byte
		err = s.RecvMsg(&item)
		bytes += len(item)
	}
	if err == io.EOF {
		return bytes, nil
	}
	return bytes, err
}
