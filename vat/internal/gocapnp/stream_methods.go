package gocapnp

import (
	"reflect"
	"strings"
	"sync"
	"sync/atomic"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// A vat has to know the streaming methods of its objects to recognize the items of two-party peers. capnpc-go's code says that only
// in its types: the argument of such a method has AllocResults() (stream.StreamResult, error).

// servers has the types of the servers that a vat has run.
type servers struct {
	types   sync.Map // has each serverKey
	methods sync.Map // from rpc.Method to *servedMethod
}

type serverKey struct {
	server reflect.Type
	first  rpc.Method // One type can serve several interfaces.
}

type servedMethod struct {
	server reflect.Type
	name   string // in the schema

	once        sync.Once
	is, isKnown bool
}

// MethodsOf is like Methods, for those of the server s in the vat of a.
func MethodsOf[M capability.Method | server.Method](a *Adapter, s any, all []M) []capability.Method {
	if foreign, isForeign := any(all).([]server.Method); isForeign {
		a.noteServer(s, foreign)
	}
	return Methods(all)
}

// noteServer records the methods of s, a server of capnpc-go's code. s may be nil.
func (a *Adapter) noteServer(s any, methods []server.Method) {
	if s == nil || len(methods) == 0 {
		return
	}
	key := serverKey{reflect.TypeOf(s), methodOf(methods[0].Method)}
	if _, isKnown := a.servers.types.Load(key); isKnown {
		return
	}
	for _, m := range methods {
		a.servers.methods.LoadOrStore(methodOf(m.Method), &servedMethod{server: key.server, name: m.MethodName})
	}
	a.servers.types.Store(key, nil)
}

// noteClient is noteServer for the server behind c, if it has one.
func (a *Adapter) noteClient(c capnp.ClientSnapshot) {
	if s := capnpbugs.ServerOf(c); s != nil {
		value, _ := server.IsServer(c.Brand())
		a.noteServer(value, s.Methods())
	}
}

// inspect is set by InspectServers.
var inspect atomic.Pointer[func(*servedMethod)]

// InspectServers lets IsStreaming look at the types of servers. That makes the linker keep all exported methods of a program, so only
// those that can get the calls of two-party peers refer to it.
func InspectServers() { inspect.Store(new((*servedMethod).inspect)) }

// IsStreaming reports whether a server of the vat has m as a streaming method, and whether that is known.
func (a *Adapter) IsStreaming(m rpc.Method) (is, isKnown bool) {
	found, _ := a.servers.methods.Load(m)
	x, _ := found.(*servedMethod)
	f := inspect.Load()
	if x == nil || f == nil {
		return false, false
	}
	x.once.Do(func() { (*f)(x) })
	return x.is, x.isKnown
}

func (x *servedMethod) inspect() {
	if x.name == "" {
		return
	}
	m, ok := x.server.MethodByName(strings.ToUpper(x.name[:1]) + x.name[1:])
	if !ok || m.Type.NumIn() != 3 {
		return
	}
	if alloc, ok := m.Type.In(2).MethodByName("AllocResults"); ok && alloc.Type.NumOut() > 0 {
		x.is, x.isKnown = alloc.Type.Out(0).String() == "stream.StreamResult", true
	}
}
