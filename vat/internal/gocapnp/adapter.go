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
	asking     atomic.Uintptr // the goroutine.Handle that is in Ask, or 0
}

var warnOfVersion sync.Once

// New returns an Adapter. The caller must Close it.
func New(cfg engine.Config) *Adapter {
	if !capnpbugs.AreWorkedAround() {
		warnOfVersion.Do(func() {
			cfg.Driver.Logger.Warn("this program has a version of go-capnp that Vatwork does not know. In code of capnpc-go, take each field of results " +
				"once, release results last, and check capabilities for null. Code of vatgen is not affected")
			if !capnpbugs.KnowsServers() {
				cfg.Driver.Logger.Warn("with this version of go-capnp, a panic in a method of a ServerToClient object ends the process: use vat.Spawn")
			}
		})
	}
	a := &Adapter{Engine: engine.New(cfg)}
	a.Clients = a
	return a
}

func init() {
	engine.NewClients = func(e *engine.Engine) engine.Clients { return &Adapter{Engine: e} }
}
