package capnpbugs

// A hook gets the same capnp.Send from Client.SendStreamCall as from Client.SendCall, and capnpc-go's code registers its schemas only if the
// program asks for that. But a vat has to slow down streaming calls: their caller waits for no results, so it would exceed the limits of the
// host, and fail as overloaded. Only the stack tells the two kinds apart.
//
// Delete this file when capnp.Send says whether a call is streaming.

import (
	"runtime"
	"strings"
)

// IsStreamCall reports whether Client.SendStreamCall has called the hook that runs on this goroutine. It works with any version of go-capnp.
func IsStreamCall() bool {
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
