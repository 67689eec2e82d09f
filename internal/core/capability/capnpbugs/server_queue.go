package capnpbugs

// A server.Server hides its methods, and its queue runs no others. But a vat has to know the methods to name them and to survive their panics,
// and it has to run them in order with the calls that reach the server without the vat.
//
// Unlike the other workarounds, this one takes none of go-capnp's locks, so it is on with any version that has its fields. Otherwise a panic in a
// method would end the process.
//
// Delete this file when both are public.

import (
	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"
)

// KnowsServers reports whether ServerOf works with this version of go-capnp.
func KnowsServers() bool {
	return publicOnly == "" && snapshotValue.isFound && serverMethods.isFound && serverPending.isFound && serverQueue.isFound &&
		callMethod.isFound && callRecv.isFound && callAnswer.isFound && callServer.isFound
}

// A Server is a server of go-capnp, with what it hides.
type Server struct{ *server.Server }

// ServerOf returns the server that is the hook of s. It returns nil for other hooks, and unless KnowsServers is true.
func ServerOf(s capnp.ClientSnapshot) *Server {
	if !KnowsServers() {
		return nil
	}
	if srv, ok := snapshotValue.get(&s).(*server.Server); ok {
		return &Server{srv}
	}
	return nil
}

// Methods returns the methods of s, which the caller must not change.
func (s *Server) Methods() []server.Method { return serverMethods.get(s.Server) }

// SetShutdown gives s a Shutdown method, unless it has one. The caller must hold a client of s, and the lock of its metadata.
func (s *Server) SetShutdown(shutdown func()) {
	if own := serverCleanup.addr(s.Server); *own == nil {
		*own = shutdowner(shutdown)
	}
}

type shutdowner func()

func (f shutdowner) Shutdown() { f() }

// Enqueue adds a call of m to the queue of s, which need not have this method. m must not use its context.
func (s *Server) Enqueue(m *server.Method, r capnp.Recv) {
	call := new(server.Call)
	*callMethod.addr(call) = m
	*callRecv.addr(call) = r
	*callAnswer.addr(call) = capnp.NewAnswerQueue(m.Method)
	*callServer.addr(call) = s.Server // for Call.Go
	serverPending.addr(s.Server).Add(1)
	(*serverQueue.addr(s.Server)).Send(call)
}
