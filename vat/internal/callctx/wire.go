package callctx

import (
	"context"
	"fmt"
	"slices"

	"github.com/vatwork/vatwork/vat/internal/rpc"
)

// CallContextOf returns the deadline and the metadata of ctx for calls, or nil if it has neither. It
// returns an error if there is too much metadata.
func CallContextOf(ctx context.Context) (*rpc.CallContext, error) {
	if f, isForwarded := ctx.(Forwarded); isForwarded {
		return f.Caller, nil
	}
	return NewCallContext(ctx, OptionsOf(ctx).Metadata)
}

// CallContextFor is like CallContextOf, for a tail call by a method that was called with caller. It includes that metadata.
func CallContextFor(ctx context.Context, caller *rpc.CallContext) (*rpc.CallContext, error) {
	own := OptionsOf(ctx).Metadata
	if len(own) == 0 {
		return caller.With(nil), nil
	}
	var metadata []string
	if caller != nil {
		metadata = slices.Clone(caller.Metadata)
	}
	for i := 0; i < len(own); i += 2 {
		metadata = setPair(metadata, own[i], own[i+1])
	}
	next, err := NewCallContext(ctx, metadata)
	if err == nil && caller != nil {
		next.Stream, next.IsStreaming = caller.Stream, caller.IsStreaming
	}
	return next, err
}

// A Forwarded is the context of a call that go-capnp forwards to another vat of this program.
type Forwarded struct {
	context.Context
	Caller *rpc.CallContext // may be nil
}

// NewCallContext is like CallContextOf, with other metadata.
func NewCallContext(ctx context.Context, metadata []string) (*rpc.CallContext, error) {
	deadline, hasDeadline := ctx.Deadline()
	if !hasDeadline && len(metadata) == 0 {
		return nil, nil
	}
	c := &rpc.CallContext{Deadline: deadline, Metadata: metadata}
	if len(metadata) > 2*rpc.MaxMetadataPairs || c.Size() > rpc.MaxMetadataBytes {
		return nil, fmt.Errorf("too much metadata: a call can have %d pairs, and %d bytes in all",
			rpc.MaxMetadataPairs, rpc.MaxMetadataBytes)
	}
	return c, nil
}
