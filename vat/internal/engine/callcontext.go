package engine

import (
	"context"
	"errors"

	"github.com/vatwork/vatwork/vat/internal/callctx"
	"github.com/vatwork/vatwork/vat/internal/rpc"
	"github.com/vatwork/vatwork/vat/internal/session"
)

// A Method is the context of a method that an object of a vat runs. Its Value for the key MethodKey is the Method itself.
type Method interface {
	context.Context
	// Serving returns the engine of the vat, and the call.
	Serving() (*Engine, *session.Call)
	// Life returns a context that ends when a new instance of the object gets the next calls, or nil if the object never starts again.
	Life() context.Context
}

// MethodKey is the context key of the Method.
type MethodKey struct{}

// Serving returns the call that runs with ctx, and the engine of its vat. Both are nil if no vat has called the method.
func Serving(ctx context.Context) (*Engine, *session.Call) {
	if m, ok := ctx.Value(MethodKey{}).(Method); ok {
		return m.Serving()
	}
	return nil, nil
}

// ObjectOf returns a comparable value for the object whose method got ctx, or nil if no vat has called the method.
func ObjectOf(ctx context.Context) any {
	if m := IncomingOf(ctx); m != nil && m.binding != nil {
		return m.binding
	}
	return nil
}

// Metadata returns the metadata of the call whose method got ctx, as alternating keys and values.
func Metadata(ctx context.Context) []string {
	if _, c := Serving(ctx); c != nil && c.Caller != nil {
		return c.Caller.Metadata
	}
	return nil
}

// SetPeerMetadata sets the metadata for later calls by the peer that called the method with ctx. Calls that bring a CallContext keep
// their own.
func SetPeerMetadata(ctx context.Context, pairs []string) error {
	e, call := Serving(ctx)
	if call == nil || call.From == nil {
		return errors.New("no peer has made the call")
	}
	c, err := callctx.NewCallContext(context.Background(), pairs)
	if err != nil {
		return err
	}
	isSet := false
	e.Loop.Run(func() { isSet = call.From.SetCaller(c) })
	if !isSet {
		return errors.New("the caller is not a two-party peer: it sends metadata itself")
	}
	return nil
}

// CallerOf returns the vat that made the call whose method got ctx, and the one that delivered it if that is another. It
// returns zero if the method was not called through a vat.
func CallerOf(ctx context.Context) (by rpc.Originator, via rpc.VatID) {
	e, c := Serving(ctx)
	if c == nil || e.Connections == nil {
		return by, ""
	}
	if c.Caller != nil && c.Caller.Originator != nil {
		by = *c.Caller.Originator
	}
	if by.ID == "" {
		by.ID, by.Name = e.Connections.PeerOf(c.From)
	} else if c.From != nil && c.From.Peer() != by.ID {
		via = c.From.Peer()
	}
	return by, via
}
