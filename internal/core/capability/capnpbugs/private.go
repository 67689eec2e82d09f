package capnpbugs

import (
	"reflect"
	"strings"
	"sync"
	"unsafe"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exp/mpsc"
	"capnproto.org/go/capnp/v3/server"
)

// These are all the private fields of go-capnp that Vatwork uses. any stands for a private type.
var (
	promiseLock   = find[capnp.Promise, sync.Mutex]("state.mu")
	promiseFields = find[capnp.Promise, any]("state.val.clients") // a map
	fieldClient   = find[capnp.Promise, capnp.Client]("state.val.clients.client")
	fieldResolver = find[capnp.Promise, capnp.Resolver[capnp.Client]]("state.val.clients.promise")

	clientLock = find[capnp.Client, sync.Mutex]("client.state.val.cursor.cell.value.hook.mu")
	clientHook = find[capnp.Client, any]("client.state.val.cursor.cell.value.hook.val") // an *rc.Ref

	snapshotHook    = find[capnp.ClientSnapshot, any]("hook") // an *rc.Ref
	snapshotValue   = find[capnp.ClientSnapshot, capnp.ClientHook]("hook.cell.value.ClientHook")
	snapshotRelease = find[capnp.ClientSnapshot, func()]("hook.cell.release")

	serverMethods = find[server.Server, []server.Method]("methods")
	serverPending = find[server.Server, sync.WaitGroup]("wg")
	serverCleanup = find[server.Server, server.Shutdowner]("shutdown")
	serverQueue   = find[server.Server, *mpsc.Queue[*server.Call]]("callQueue")

	callMethod = find[server.Call, *server.Method]("method")
	callRecv   = find[server.Call, capnp.Recv]("recv")
	callAnswer = find[server.Call, *capnp.AnswerQueue]("aq")
	callServer = find[server.Call, *server.Server]("srv")
)

// missing has the paths that this version of go-capnp doesn't have, or has with another type. Any entry turns the workarounds off.
var missing []string

// A private locates a private field that converts to T. Its methods take a pointer to the struct that the path starts at.
type private[T any] struct {
	index   []int
	isFound bool
}

// find looks for the field at path in S. If path leads through a map, the result starts at the elements of that map.
func find[S, T any](path string) (p private[T]) {
	t := reflect.TypeFor[S]()
	for name := range strings.SplitSeq(path, ".") {
		if t.Kind() == reflect.Map {
			t, p.index = t.Elem(), nil
		}
		field, ok := fieldByName(t, name)
		if !ok {
			missing = append(missing, path)
			return p
		}
		t, p.index = field.Type, append(p.index, field.Index...)
	}
	if p.isFound = t.ConvertibleTo(reflect.TypeFor[T]()); !p.isFound {
		missing = append(missing, path)
	}
	return p
}

func fieldByName(t reflect.Type, name string) (reflect.StructField, bool) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return reflect.StructField{}, false
	}
	return t.FieldByName(name)
}

func (p private[T]) get(x any) T    { return p.in(x).Convert(reflect.TypeFor[T]()).Interface().(T) }
func (p private[T]) set(x any, v T) { p.in(x).Set(reflect.ValueOf(v)) }

// addr is faster than get and set, but T must be the type of the field itself.
func (p private[T]) addr(x any) *T { return (*T)(unsafe.Pointer(p.field(x).UnsafeAddr())) }

// isNil reports whether a map is nil. It reads one word without a lock, so the answer may be out of date.
//
//go:norace
func (p private[T]) isNil(x any) bool {
	return *(*unsafe.Pointer)(unsafe.Pointer(p.field(x).UnsafeAddr())) == nil
}

// in returns the field of x as if it were exported.
func (p private[T]) in(x any) reflect.Value {
	field := p.field(x)
	return reflect.NewAt(field.Type(), unsafe.Pointer(field.UnsafeAddr())).Elem()
}

func (p private[T]) field(x any) reflect.Value {
	return reflect.ValueOf(x).Elem().FieldByIndex(p.index)
}
