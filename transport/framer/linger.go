package framer

import (
	"github.com/vatwork/vatwork/internal/base/osutil/sendqueue"
	"github.com/vatwork/vatwork/internal/base/stop"
)

// linger runs when the peer hasn't closed an aborted connection within CloseGrace. A vat that stops gracefully waits here while
// the peer takes its results.
func (a *Actor) linger() {
	if up, ok := a.up.(stop.Lingerer); ok {
		up.Linger(a.sampler(), a.done)
	}
}

func (a *Actor) sampler() func() stop.Sample {
	if a.stream == nil {
		return func() stop.Sample {
			_, queued := a.Queued()
			return stop.Sample{Unwritten: queued}
		}
	}
	socket := sendqueue.Watch(a.stream.Socket)
	return func() stop.Sample {
		// Unlike Queued, this leaves out what has been written of the current batch. Bytes move on to the kernel meanwhile, so it is asked last.
		unwritten := int(a.outbox.total() - a.stream.Out.Written())
		return stop.Sample{Unwritten: unwritten, Socket: socket(), Received: a.Received()}
	}
}
