package command

import (
	"context"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// A described is an object that has an empty schema for each id.
type described struct{}

func (described) Interfaces(context.Context, vatnet.Described_interfaces) error { return nil }

func (described) Schema(ctx context.Context, call vatnet.Described_schema) error {
	if _, err := call.AllocResults(); err != nil {
		return err
	}
	return ctx.Err()
}

// TestCatalogLock uses the schemas of a command. Until it has ended, nobody else can use them.
func TestCatalogLock(t *testing.T) {
	object := vatnet.Described_ServerToClient(described{})
	defer object.Release()
	x, release := kernel.Borrow(object)
	defer release()
	c := &catalog{query: &query{timeout: time.Hour}, objects: []ref.Ref{x}}
	schemas, unlock := c.lock(t.Context())
	if _, err := schemas.Fetch(1); err != nil || c.mu.TryLock() {
		t.Fatalf("the schemas are not locked, or cannot be fetched: %v", err)
	}
	unlock()
	if _, err := schemas.Fetch(1); err == nil || !c.mu.TryLock() {
		t.Error("the schemas are still locked, or can still be fetched")
	}
}
