package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"regexp"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/examples/api/party"
	"github.com/vatwork/vatwork/vat"
)

// round asks another vat for a capability and calls it.
func (p *player) round() {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	bob, release := p.bootstrap(ctx, anyOf(othersOf(p.name)))
	defer release()
	bla := party.BobAPI{Ref: bob}.Foo(ctx)
	defer bla.Release()
	if rand.IntN(50) == 0 {
		bar := bla.Bar(ctx, panicArg)
		p.count(bar.Resolve(ctx))
		bar.Release()
	}
	arg := fmt.Sprintf("%s-%d", p.name, rand.Uint32())
	bar := bla.Bar(ctx, arg)
	defer bar.Release()

	next := 0
	p.creeks(ctx, bar, arg, &next, 1+rand.IntN(8))
	if rand.IntN(20) == 0 {
		short, cancel := context.WithTimeout(ctx, time.Duration(rand.IntN(2000))*time.Microsecond)
		p.creeks(short, bar, arg, &next, 1+rand.IntN(4))
		cancel()
	}
	p.creeks(ctx, bar, arg, &next, 1+rand.IntN(4)) // The handoff has probably ended by now.
	if bla.Resolve(ctx) != nil {
		// The vat cannot be reached: do not ask again at once.
		time.Sleep(10 * time.Millisecond)
	}
}

// creeks makes n numbered calls at once, then waits for all of them and checks the answers.
func (p *player) creeks(ctx context.Context, bar party.CapBar, arg string, next *int, n int) {
	until, _ := ctx.Deadline()
	patient := time.Until(until) > patience/2
	var waits []func() error
	for range n {
		*next++
		number := fmt.Sprint(*next)
		waits = append(waits, vat.Start(ctx, func(ctx context.Context) error {
			text, err := bar.Creek(ctx, number)
			if err == nil && text != answer(number, arg) {
				p.violated("the answer to %s of %s is %q", number, arg, text)
			}
			if errors.Is(err, context.DeadlineExceeded) && patient {
				p.violated("no answer within %v: call %s of %s: %v", patience, number, arg, err)
			}
			return err
		}))
	}
	for _, wait := range waits {
		p.count(wait())
	}
}

// reasons maps parts of error texts to names. The first match counts.
var reasons = []struct{ part, name string }{
	{"it was told to", "the method panicked on purpose"},
	{"cannot pick up", "handoff failed, the host may have had the call"},
	{"the way through", "handoff failed, and the introducer is lost"},
	{"cannot reach", "a vat cannot be reached"},
	{"has started a new session", "the peer has connected again"},
	{"connection to", "a connection was lost"},
}

// ids matches addresses, vat ids and numbers in an error.
var ids = regexp.MustCompile(`\d+(\.\d+){3}:\d+|[0-9a-f]{8,}|\d+`)

// reason returns a name for err that is the same for all errors of one kind.
func reason(err error) string {
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return "canceled by the caller"
	}
	for _, r := range reasons {
		if strings.Contains(err.Error(), r.part) {
			return r.name
		}
	}
	return exc.TypeOf(err).String() + ": " + ids.ReplaceAllString(err.Error(), "…")
}
