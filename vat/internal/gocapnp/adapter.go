package gocapnp

import (
	"sync"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/vat/internal/engine"
)

// An Adapter is the engine of a vat with clients of go-capnp.
type Adapter struct {
	*engine.Engine
	hasStreams atomic.Bool // capnpc-go's code has sent a stream item.
	servers    servers

	// These belong to the loop:
	promises map[*Promise]bool // promises that are still needed, and not resolved
	isClosed bool
}

var warnOfVersion sync.Once

// New returns an Adapter. The caller must Close it.
func New(cfg engine.Config) *Adapter {
	if !capnpbugs.AreWorkedAround() {
		warnOfVersion.Do(func() {
			cfg.Driver.Logger.Warn("this program has a version of go-capnp that Vatwork does not know. In code of capnpc-go, take each field of results " +
				"once, release results last, and check capabilities for null. Code of vatgen is not affected")
		})
	}
	a := &Adapter{Engine: engine.New(cfg), promises: map[*Promise]bool{}}
	a.Clients = a
	return a
}

func init() {
	engine.NewClients = func(e *engine.Engine) engine.Clients { return &Adapter{Engine: e, promises: map[*Promise]bool{}} }
}

// Close ends the contexts of all methods that still run, and breaks the promises that nobody has resolved.
func (a *Adapter) Close() { a.Engine.Close(a.endPromises) }
