package capnpbugs

// A hook gets the same capnp.Send from Client.SendStreamCall as from Client.SendCall, and capnpc-go's code registers its schemas only if the
// program asks for that. But a vat has to slow down streaming calls: their caller waits for no results, so it would exceed the limits of the
// host, and fail as overloaded. Only the stack tells the two kinds apart.
//
// Delete this file when capnp.Send says whether a call is streaming.

import (
	"runtime"
	"strings"
	"sync"

	"capnproto.org/go/capnp/v3"
)

// streaming has the result of isStreamCall for each method that was called. Reading the stack for each call would cost 6 % of its time.
var streaming = struct {
	sync.RWMutex
	methods map[[2]uint64]bool
}{methods: map[[2]uint64]bool{}}

const maxMethods = 4096 // in streaming. A program that forwards the calls of others may see any number.

// IsStreaming reports whether m is a streaming method. A hook calls it for each call, and the first call of m decides: generated code always
// calls a method in the same way. It works with any version of go-capnp.
func IsStreaming(m capnp.Method) bool {
	key := [2]uint64{m.InterfaceID, uint64(m.MethodID)}
	streaming.RLock()
	is, isKnown := streaming.methods[key]
	streaming.RUnlock()
	if isKnown {
		return is
	}
	is = isStreamCall()
	streaming.Lock()
	defer streaming.Unlock()
	if len(streaming.methods) < maxMethods {
		streaming.methods[key] = is
	}
	return is
}

// isStreamCall reports whether Client.SendStreamCall has called the hook that runs on this goroutine.
func isStreamCall() bool {
	var callers [16]uintptr
	wasInCapnp := false
	for _, pc := range callers[:runtime.Callers(2, callers[:])] {
		name, isInCapnp := strings.CutPrefix(runtime.FuncForPC(pc-1).Name(), capnpModule+".")
		switch {
		case isInCapnp && name == "Client.SendStreamCall":
			return true
		case wasInCapnp && !isInCapnp: // This is the program. Frames beyond it belong to other calls.
			return false
		}
		wasInCapnp = isInCapnp
	}
	return false
}
