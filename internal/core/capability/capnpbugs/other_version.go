package capnpbugs

// With another version of go-capnp, a Promise has no workarounds, and takes two precautions that cost time.

import (
	"math"

	"capnproto.org/go/capnp/v3"
)

type otherVersion struct {
	copied    *capnp.Message // has the results
	resolving chan struct{}  // closed when the promise takes no more calls
}

// resolveOther resolves p on another goroutine: later versions wait until all calls on a promise were sent, and this goroutine may be sending one.
// It returns when p takes no more calls, so results still arrive in order.
func (p *Promise) resolveOther(results capnp.Ptr, err error) {
	if err == nil && results.IsValid() {
		results, err = p.other.copy(results)
	}
	p.other.resolving = make(chan struct{})
	p.call.Go(func() {
		p.promise.Resolve(results, err)
		p.removeUser()
	})
	<-p.other.resolving
}

// copy copies results, because go-capnp may read them after their release, when their memory has other content: see results_in_use.go.
func (o *otherVersion) copy(results capnp.Ptr) (capnp.Ptr, error) {
	o.copied, _ = capnp.NewSingleSegmentMessage(nil)
	o.copied.DepthLimit = results.Message().DepthLimit
	if err := o.copied.SetRoot(results); err != nil {
		return results, err
	}
	o.copied.ResetReadLimit(math.MaxUint64)
	return o.copied.Root()
}

func (o *otherVersion) release() {
	if o.copied != nil {
		o.copied.CapTable().Reset()
	}
}
