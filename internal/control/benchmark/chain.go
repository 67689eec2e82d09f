package benchmark

import (
	"context"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/vat"
)

// IsChain reports whether the operation has steps.
func (op Operation) IsChain() bool {
	return op == OperationPipelinedChain || op == OperationWaitingChain
}

func (r *run) PrepareChains(ctx context.Context) (outdated string, err error) {
	vat.Go(ctx)
	actor := r.broker.Actor(ctx)
	defer actor.Release()
	err = actor.Resolve(ctx)
	if exc.TypeOf(err) == exc.Unimplemented {
		return r.outdated(ctx, r.host.NewActor(ctx)), nil
	}
	return "", err
}

// chain implements operation. Like a program, it keeps all references until the last call has returned.
func (r *run) chain(ctx context.Context, op Operation, steps int, payload []byte) (actor Target, err error) {
	var results [MaxSteps]Target // of next
	defer func() {
		for _, x := range results[1:steps] {
			x.Release()
		}
	}()
	actor = r.broker.Actor(ctx)
	last := actor
	for step := 1; ; step++ {
		if op == OperationWaitingChain {
			if err := last.Resolve(ctx); err != nil {
				return actor, err
			}
		}
		if step == steps {
			return actor, call(ctx, last, 1, payload)
		}
		last = last.Next(ctx)
		results[step] = last
	}
}
