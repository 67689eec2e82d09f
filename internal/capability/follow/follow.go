package follow

import (
	"context"
	"math"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/server"

	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/capability/builtin"
	"github.com/vatwork/vatwork/internal/stop"
)

// A Final is an error after which there will be no host any more. It ends a live reference.
type Final struct{ Err error }

func (e *Final) Error() string { return e.Err.Error() }
func (e *Final) Unwrap() error { return e.Err }

// missing is a method that no object has.
var missing = capnp.Method{InterfaceID: directoryapi.WatcherMethods(nil, nil)[0].InterfaceID, MethodID: math.MaxUint16}

// queued is another one. Vats answer missing on arrival, but this one waits in the mailbox.
var queued = capnp.Method{InterfaceID: missing.InterfaceID, MethodID: math.MaxUint16 - 1, MethodName: "queued"}

var left = capnp.Method{InterfaceID: builtin.LeftID, MethodName: "left"}

// An object that is busy must not delay the stop of its caller's vat.
func init() {
	stop.Background([]server.Method{{Method: missing}, {Method: queued}, {Method: left}}, missing.MethodName, queued.MethodName, left.MethodName)
}

// Begun returns a function that waits until the calls made on an object so far have begun, for up to patience, or until ctx ends.
func Begun(ctx context.Context, object capnp.Client, patience time.Duration) (wait func()) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	answer, release := object.SendCall(ctx, capnp.Send{Method: queued})
	return func() {
		defer cancel()
		<-answer.Done()
		release()
	}
}

// Arrived waits until all calls on an object have arrived, or ctx ends. It releases the client.
func Arrived(ctx context.Context, last capnp.Client) {
	// When the object refuses the method, all earlier calls have arrived.
	answer, release := last.SendCall(ctx, capnp.Send{Method: missing})
	<-answer.Done()
	release()
	last.Release()
}

// Unsubscribe fails this vat's earlier calls on an object that would otherwise run until its vat stops, such as subscriptions.
// Other calls continue. It waits up to patience for the object, and releases the client. Earlier releases ignore it.
func Unsubscribe(last capnp.Client, patience time.Duration) {
	defer last.Release()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	answer, release := last.SendCall(ctx, capnp.Send{Method: left})
	defer release()
	<-answer.Done()
}
