package capnpbugs

import (
	"cmp"
	"reflect"
	"runtime/debug"
	"slices"
	"sync"
	"unsafe"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"
)

// publicOnly turns the package off, unless it is empty: then Vatwork uses only public functions of go-capnp, as with another version.
// ./check public sets it with the linker.
var publicOnly string

// isOn is true only for the version of go-capnp that the workarounds were written for.
var isOn = publicOnly == "" && !isOtherVersion(debug.ReadBuildInfo()) && hasFields()

// The version must be the one in go.mod. Before you change it, check each workaround against the new source.
const capnpModule, capnpVersion = "capnproto.org/go/capnp/v3", "v3.1.0-alpha.2"

// isOtherVersion reports whether the program was built with another version of go-capnp, or with a replacement. That may have the same
// fields and behave differently. If the build does not list its modules, hasFields decides alone.
func isOtherVersion(build *debug.BuildInfo, ok bool) bool {
	return ok && slices.ContainsFunc(build.Deps, func(m *debug.Module) bool {
		used := cmp.Or(m.Replace, m)
		return m.Path == capnpModule && (used.Path != capnpModule || used.Version != capnpVersion)
	})
}

// AreWorkedAround reports whether this is the version of go-capnp whose bugs the package works around.
func AreWorkedAround() bool { return isOn }

// hasFields finds and tries all private fields that the package uses.
func hasFields() (ok bool) {
	defer func() { ok = recover() == nil }()
	promiseLock.find("state", "mu")
	promiseCaller.find("state", "val", "caller")
	callMethod.find("method")
	callRecv.find("recv")
	callAnswer.find("aq")
	callServer.find("srv")
	serverPending.find("wg")
	serverQueue.find("callQueue")

	p := &Promise{promise: capnp.NewPromise(capnp.Method{}, capnp.NewAnswerQueue(capnp.Method{}), nil)}
	p.users.Store(1) // p has no call that could end.
	field := p.Answer().Field(0, nil).Client()
	forget(p.promise, "\x00\x00")
	s := field.Snapshot()
	defer s.Release()
	before := redirectClient(field, s)
	before.Release()
	for _, taken := range takenFields(p.promise).Seq2() {
		p.redirect(taken, capnp.Client{})
	}

	c, resolver := capnp.NewPromisedClient(server.New(nil, nil, nil))
	defer c.Release()
	hook := c.Snapshot()
	defer hook.Release()
	_ = serverOf(hook).Methods
	promised := resolverOf(c, resolver)
	promised.fulfillHook(capnp.Client{})
	return true
}

// private returns the private field of x to which names lead. It panics if there is none.
func private(x any, names ...string) reflect.Value {
	v := reflect.ValueOf(x)
	for _, name := range names {
		v = reflect.Indirect(v).FieldByName(name)
	}
	return reflect.NewAt(v.Type(), unsafe.Pointer(v.UnsafeAddr())).Elem()
}

// An offset is that of a private field of type T in a struct of type S. It is faster than private, but T must be public.
type offset[S, T any] uintptr

func (o offset[S, T]) of(x *S) *T { return (*T)(unsafe.Add(unsafe.Pointer(x), o)) }

// find sets o to the offset of the field to which names lead. It panics if there is none, or if it has another type.
func (o *offset[S, T]) find(names ...string) {
	t := reflect.TypeFor[S]()
	for _, name := range names {
		f, _ := t.FieldByName(name)
		t, *o = f.Type, *o+offset[S, T](f.Offset)
	}
	if t != reflect.TypeFor[T]() {
		panic("another type")
	}
}

var (
	promiseLock   offset[capnp.Promise, sync.Mutex]
	promiseCaller offset[capnp.Promise, capnp.PipelineCaller] // nil as soon as the promise resolves
)

// takenFields returns the map of the fields of results that were taken from p before the results were there. The lock of p protects it until
// p resolves.
func takenFields(p *capnp.Promise) reflect.Value { return private(p, "state", "val", "clients") }

// clientOf returns the client that go-capnp has made for one of the takenFields. go-capnp owns it.
func clientOf(taken reflect.Value) capnp.Client {
	return private(taken.Interface(), "client").Interface().(capnp.Client)
}
