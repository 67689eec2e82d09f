package capnpbugs

// These tests show the bugs in go-capnp itself. One that fails with a new version names the file that can be deleted.

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"
)

var errTest = errors.New("a test")

func plainPromise() *capnp.Promise {
	return capnp.NewPromise(capnp.Method{}, capnp.NewAnswerQueue(capnp.Method{}), nil)
}

// resultsWith returns results that have c in field 0.
func resultsWith(t *testing.T, c capnp.Client) capnp.Ptr {
	t.Helper()
	_, segment := capnp.NewSingleSegmentMessage(nil)
	results, err := capnp.NewRootStruct(segment, capnp.ObjectSize{PointerCount: 1})
	if err == nil {
		err = results.SetPtr(0, c.EncodeAsPtr(segment))
	}
	if err != nil {
		t.Fatal(err)
	}
	return results.ToPtr()
}

// A sendFunc is a hook that calls the function for each call, and fails the call with errTest. All of them have the same brand.
type sendFunc struct {
	capnp.ClientHook
	send func()
}

func newClient(send func()) capnp.Client { return capnp.NewClient(sendFunc{send: send}) }

func (f sendFunc) Send(_ context.Context, s capnp.Send) (*capnp.Answer, capnp.ReleaseFunc) {
	f.send()
	return capnp.ErrorAnswer(s.Method, errTest), func() {}
}

func (sendFunc) Brand() capnp.Brand { return capnp.Brand{Value: "the object"} }
func (sendFunc) Shutdown()          {}

// exported returns the names of the exported fields and methods of T, which is a struct.
func exported[T any]() (names []string) {
	for _, field := range reflect.VisibleFields(reflect.TypeFor[T]()) {
		if field.IsExported() {
			names = append(names, field.Name)
		}
	}
	t := reflect.TypeFor[*T]()
	for i := range t.NumMethod() {
		names = append(names, t.Method(i).Name)
	}
	return names
}

func TestBugLockedPromise(t *testing.T) {
	needsFields(t)
	p := plainPromise()
	p.Answer().Field(0, nil).Client()
	p.Answer().Field(0, nil).Client()
	if promiseLock.addr(p).TryLock() {
		t.Error("go-capnp has fixed the bug: delete locked_promise.go")
	}
}

func TestBugKeptField(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := plainPromise()
		field := p.Answer().Field(0, nil).Client()
		go p.ReleaseClients()
		if synctest.Wait(); !field.IsValid() {
			t.Error("go-capnp releases fields before the results arrive: can kept_field.go be deleted?")
		}
		p.Reject(errTest)
	})
}

func TestBugResultsInUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, hasArrived := plainPromise(), false
		results := resultsWith(t, newClient(func() { hasArrived = true }))
		begun := p.Answer().Field(0, nil).Client().Snapshot() // Client.SendCall begins like this.
		defer begun.Release()
		go func() {
			p.Fulfill(results)
			p.ReleaseClients()
			results.Message().CapTable().Reset()
		}()
		synctest.Wait()
		if begun.Send(t.Context(), capnp.Send{}); hasArrived {
			t.Error("go-capnp has fixed the bug: delete results_in_use.go")
		}
	})
}

func TestBugReleasedClient(t *testing.T) {
	c, released := capnp.NewPromisedClient(&capnp.ClientSnapshot{})
	other, resolver := capnp.NewPromisedClient(&capnp.ClientSnapshot{})
	defer other.Release()
	resolver.Fulfill(c)
	c.Release()
	released.Reject(errTest)
	s := other.Snapshot()
	defer s.Release()
	if !s.IsPromise() || s.IsResolved() {
		t.Error("go-capnp has fixed the bug: delete released_client.go")
	}
}

func TestBugSameClient(t *testing.T) {
	if newClient(nil).IsSame(newClient(nil)) {
		t.Error("go-capnp compares brands: delete same_client.go")
	}
}

func TestBugServerQueue(t *testing.T) {
	known := []string{"HandleUnknownMethod", "NewArena", "Brand", "Recv", "Send", "Shutdown", "String"}
	if got := exported[server.Server](); !slices.Equal(got, known) {
		t.Errorf("server.Server exports %v: can server_queue.go be deleted?", got)
	}
}

func TestBugStreamCall(t *testing.T) {
	if got := exported[capnp.Send](); !slices.Equal(got, []string{"Method", "PlaceArgs", "ArgsSize"}) {
		t.Errorf("capnp.Send exports %v: can stream_call.go be deleted?", got)
	}
}
