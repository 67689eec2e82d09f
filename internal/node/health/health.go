package health

import (
	"context"
	"errors"
	"fmt"
	"time"

	"capnproto.org/go/capnp/v3"
	"golang.org/x/sync/singleflight"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// ErrStopping is the result of checks while the node stops.
var ErrStopping = errors.New("the node is stopping")

// Checks are the health checks of a node.
type Checks struct {
	Vat        *vat.Vat
	Registry   *names.Registry
	Accepted   func() error // returns why the other members refuse the node, or nil
	IsStopping func() bool
	Startup    *Startup

	pulse    pulse // of Vat
	services services
}

// Alive returns why the process has to be restarted, or nil.
func (c *Checks) Alive() error {
	select {
	case <-c.Vat.Done():
		return fmt.Errorf("the vat has ended: %w", c.Vat.Err())
	default:
	}
	if err := c.pulse.check(func() { c.Vat.Tables() }); err != nil {
		return err
	}
	return c.services.check(c.Vat, c.Registry)
}

// Ready returns why the node does not serve, or nil.
func (c *Checks) Ready() error {
	if c.IsStopping() {
		return ErrStopping
	}
	if err := c.Startup.Check(); c.IsStopping() { // The check may have waited.
		return ErrStopping
	} else if err != nil {
		return err
	}
	if err := c.Alive(); err != nil {
		return err
	}
	return c.Accepted()
}

// Published returns why others cannot call the object that the node has published under name, or nil.
func (c *Checks) Published(ctx context.Context, name string) error {
	if err := c.Ready(); err != nil {
		return err
	}
	object, found := c.Registry.Held(name)
	if !found {
		return fmt.Errorf("this node has published nothing under the name %q", name)
	}
	defer object.Release()
	return Answers(ctx, object)
}

// patience is how long a vat or an object may take to answer a check.
const patience = 5 * time.Second

var errHangs = fmt.Errorf("the object does not answer within %v", patience)

var checkMethod = vatnet.Serving_Methods(nil, nil)[0].Method

// Answers returns nil if the host of an object says that the object takes calls, even if it is busy.
func Answers(ctx context.Context, object ref.Ref) error {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, errHangs)
	defer cancel()
	if err := ref.Run(ref.Begin(ctx, object, &checkMethod, capnp.ObjectSize{}, 0)); err != nil && !capnp.IsUnimplemented(err) {
		return err
	}
	return nil
}

// A pulse checks that a function still returns. It runs one call at a time, because each
// call that hangs keeps a goroutine.
type pulse struct{ calls singleflight.Group }

// check returns nil when beat has returned, and an error if that takes longer than patience. If an earlier call
// still runs, check waits for that one.
func (p *pulse) check(beat func()) error {
	select {
	case <-p.calls.DoChan("", func() (any, error) { beat(); return nil, nil }):
		return nil
	case <-time.After(patience):
		return fmt.Errorf("the vat does not answer within %v", patience)
	}
}
