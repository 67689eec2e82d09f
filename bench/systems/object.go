package systems

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/vatwork/vatwork/bench/wire"
)

// object implements Object with the code of vatgen.
type object struct {
	to  wire.Peer    // or only an Echo
	end func() error // ends the connection; none for an object that has come over it
}

func (o object) Echo(ctx context.Context, data []byte) error {
	got, err := o.to.Echo(ctx, data)
	return checkEchoed(got, data, err)
}

// inPlace is an object that does not copy results.
type inPlace struct{ object }

func (o inPlace) Echo(ctx context.Context, data []byte) error {
	return wire.Echo(o.to).EchoInPlace(ctx, data, func(got []byte) error { return checkEchoed(got, data, nil) })
}

func (o object) Stream(ctx context.Context, data []byte, n int) error {
	for range n {
		if err := o.to.Push(ctx, data); err != nil {
			return err
		}
	}
	return o.to.WaitStreaming(ctx)
}

func (o object) Compute(ctx context.Context, d time.Duration) error {
	return o.to.Compute(ctx, uint32(d.Microseconds()))
}

func (o object) Get(ctx context.Context, source wire.Source) (Object, error) {
	x, wait := o.to.Get(ctx, source)
	_, err := wait() // Otherwise, a call would be pipelined, and go to the broker.
	return object{wire.Peer(x), none}, err
}

func (o object) Stock(ctx context.Context, n int) error { return o.to.Stock(ctx, uint32(n)) }

func (o object) Close() error {
	o.to.Release()
	return o.end()
}

// PipelinedHandoff is like Handoff with a broker of Vatwork, but calls the object at once, before the broker has said where it is.
func PipelinedHandoff(ctx context.Context, broker Object, data []byte) error {
	x, wait := broker.(object).to.Get(ctx, wire.SourceStock)
	defer x.Release()
	got, err := x.Echo(ctx, data)
	_, failure := wait()
	return errors.Join(checkEchoed(got, data, err), failure)
}

// promised is the number of the last promise for a Bla.
var promised atomic.Uint32

// Scenario plays the whole exchange of a handoff with a broker of Vatwork. Alice gets a promise for a Bla, calls bar on it, and creek on the
// result of bar. Meanwhile the broker resolves the promise to the host's Bla. Alice calls bar again, and releases all.
func Scenario(ctx context.Context, broker Object) error {
	bob, number := broker.(object).to, promised.Add(1)
	bla := bob.Bla(ctx, number)
	defer bla.Release()
	first := bla.Bar(ctx, "first")
	defer first.Release()
	fulfilled := make(chan error, 1)
	go func() { fulfilled <- bob.Fulfill(ctx, number) }()
	second := bla.Bar(ctx, "second")
	defer second.Release()
	text, err := first.Creek(ctx, "water")
	if err == nil && text != "water of first" {
		err = fmt.Errorf("creek returned %q", text)
	}
	return errors.Join(<-fulfilled, second.Resolve(ctx), err)
}
