package session

import (
	"testing"

	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// An ended watch refers to its caller's session, so an object that outlives a crowd must not keep the crowd's watches.
func TestEndedWatchesAreForgotten(t *testing.T) {
	for name, end := range map[string]func(*Response){
		"finished": (*Response).Forget,
		"canceled": func(r *Response) { r.Cancel(errCanceled) },
	} {
		b := newTestbed()
		for range 1000 {
			call := b.call()
			call.Method = rpc.Method{Interface: builtin.Watched}
			b.object.Put(call)
		}
		for _, call := range b.calls[1:] {
			end(call.Results)
		}
		if n := len(b.object.watch.followers); n > 2 {
			t.Errorf("%s: the object keeps %d watches, and one is open", name, n)
		}
		b.object.watch.response.Fail(errCanceled)
		if b.calls[0].Results.Failure() == nil {
			t.Errorf("%s: the open watch hasn't failed with the object", name)
		}
	}
}
