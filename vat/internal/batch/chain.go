package batch

import (
	"strings"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/wire"
)

// Chain is the method that carries a batch of calls, each of which is admitted only when the previous one has succeeded.
var Chain = rpc.Method{Interface: vatnet.Batch_TypeID, Ordinal: 1}

// IsRefusal reports whether a peer that fails a chain with e has run none of its calls, and may take them one by one. If a
// method fails with such an exception, the peer returns it as a Failure. Other limits don't count, because those on
// results apply after the calls.
func IsRefusal(e *rpc.Exception) bool {
	return e.Type == rpc.NotImplemented || e.Type == rpc.Overloaded && strings.HasPrefix(e.Reason, "parameters of the calls")
}

// WriteSucceeded returns the results of a chain whose first n calls have succeeded.
func WriteSucceeded(n int) (*wire.Content, error) {
	content, results, err := wire.NewContent(capnp.ObjectSize{DataSize: 8})
	if err == nil {
		results.SetUint16(0, uint16(n))
	}
	return content, err
}

// ReadSucceeded returns that number, for a chain of count calls.
func ReadSucceeded(results capnp.Struct, count int) int { return min(int(results.Uint16(0)), count) }
