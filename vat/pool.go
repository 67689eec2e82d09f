package vat

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/vatwork/vatwork/actors"
	"github.com/vatwork/vatwork/actors/host"
	"github.com/vatwork/vatwork/vat/internal/engine"
	"github.com/vatwork/vatwork/vat/ref"
)

const maxWorkers = 1 << 16 // workers per pool; beyond: SpawnPool fails

// SpawnPool is like [SpawnActor], but starts size workers behind one reference. Calls wait in one mailbox, and start in
// order, each on the next idle worker. So up to size calls run at the same time, even if they call [Go], and a call must
// not depend on state that an earlier one left behind. Two kinds of methods make room for another call: those that have
// called Go, while they wait for their own pool, and those that have called [GoUntilShutdown]. Calls that have not begun
// survive a restart of the pool, but may be reordered.
//
// The pool is an actor, and the workers are its children. The options apply to the pool: its Policy says how often a
// worker may restart, and whether the others restart with it. Beyond that, the whole pool fails.
func SpawnPool[C ref.Kind, S any, M ref.MethodKind](parent Parent, size int, methods func([]M, S) []M,
	construct func(ctx context.Context, self Actor) (S, error), opts ...SpawnOption) (x C, err error) {
	switch {
	case size < 1 || size > maxWorkers:
		return x, fmt.Errorf("vat: SpawnPool: the size is %d: want 1 to %d workers", size, maxWorkers)
	case construct == nil:
		return x, errors.New("vat: SpawnPool: construct is nil: give it a function that makes a worker")
	}
	p := &pool[S, M]{owner: &owner{poolSize: int32(size)}, worker: producer[S, M]{methods: methods, construct: construct}, opts: opts}
	cfg, err := configure(p.instance, opts)
	if err != nil {
		return x, err
	}
	if err := p.register(parent, cfg); err != nil {
		return x, err
	}
	r := engine.FirstRef(p.host)
	if err := p.start(parent, r); err != nil {
		return x, err
	}
	return engine.As[C](p.vat.k.Local.Engine, r), nil
}

// A pool makes the instances of a pool's actor.
type pool[S any, M ref.MethodKind] struct {
	*owner
	worker producer[S, M] // is copied for each worker
	opts   []SpawnOption
}

// instance implements host.Config.Produce: it spawns the workers. The pool's methods only describe theirs.
func (p *pool[S, M]) instance() ([]ref.Method, func()) {
	scope := p.host.Scope()
	hosts := make([]*host.Host, p.poolSize)
	for i := range hosts {
		asWorker := func(cfg *host.Config) { // The interceptors of the pool stay.
			cfg.Name, cfg.Policy, cfg.IsPermanent = strconv.Itoa(i+1), actors.Policy{}, true
		}
		w := p.worker
		r, err := w.spawn(Actor{scope}, append(slices.Clip(p.opts), asWorker))
		if err != nil {
			scope.FailStart(err)
			return nil, nil
		}
		r.Release()
		hosts[i] = w.host
	}
	engine.PoolOf(p.host).SetWorkers(hosts)
	return hosts[0].Describe(), nil
}
