package control

import (
	"context"
	"encoding/json"
	"errors"
	"math"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat"
)

// All these methods call Go, because they wait for the loop of the vat, or for actors.

// Subtree implements ControlServer.
func (c *Commands) Subtree(ctx context.Context, id string, width uint32) (found bool, _ string, _ error) {
	vat.Go(ctx)
	tree, err := c.Vat.Subtree(id, int(min(width, math.MaxInt32)))
	if err != nil {
		return false, "", nil
	}
	text, err := json.Marshal(tree)
	return true, string(text), err
}

// Calls implements ControlServer.
func (c *Commands) Calls(ctx context.Context, limit uint32, withInternal bool) (_ string, more uint32, _ error) {
	vat.Go(ctx)
	isWanted := func(m capnp.Method) bool { return withInternal || !c.IsInternal(m) }
	calls, left := c.Vat.RunningCalls(isWanted, int(min(limit, math.MaxInt32)))
	text, err := json.Marshal(append([]vat.RunningCall{}, calls...))
	return string(text), uint32(left), err
}

// Cancel implements ControlServer.
func (c *Commands) Cancel(ctx context.Context, id string) (found bool, err error) {
	vat.Go(ctx)
	return c.logged("call canceled by a command", id, c.Vat.Cancel(id))
}

// Restart implements ControlServer.
func (c *Commands) Restart(ctx context.Context, id string) (found bool, err error) {
	vat.Go(ctx)
	return c.logged("actor restarted by a command", id, c.Vat.RestartActor(ctx, id))
}

// Stop implements ControlServer.
func (c *Commands) Stop(ctx context.Context, id string) (found bool, err error) {
	vat.Go(ctx)
	return c.logged("actor stopped by a command", id, c.Vat.StopActor(ctx, id))
}

// logged logs what a command has done to id, and converts its error to results.
func (c *Commands) logged(what, id string, err error) (found bool, _ error) {
	if errors.Is(err, vat.ErrUnknownID) {
		return false, nil
	}
	if err == nil {
		c.Vat.Logger().Info(what, "id", id)
	}
	return true, err
}
