package saved

import (
	"context"
	"errors"
	"fmt"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/saved/internal/keyed"
	"github.com/vatwork/vatwork/saved/internal/references"
	"github.com/vatwork/vatwork/saved/internal/route"
)

// SaveLink is like [Store.SaveKey], for any member of the cluster. Some node must have a store: see [Open]. If the
// cluster has several stores, any of them may get the link.
func SaveLink(ctx context.Context, at vatwork.Finder, kind, key string, all ...Term) (uri string, err error) {
	return references.SaveLink(withoutKey(ctx), at, kind, key, termsOf(all))
}

// RevokeLink is like [Store.Revoke], for any member of the cluster. uri must lead to an object by key.
func RevokeLink(ctx context.Context, at vatwork.Finder, uri string) error {
	return references.RevokeLink(withoutKey(ctx), at, uri)
}

// Erase removes everything that is stored for an object by key: its links, recipe, entries, reminders and events, and the
// stored outcomes of its calls. Its running methods fail as disconnected, and followers skip its events without an
// error. The next call on the key finds a new object. After an error, call Erase again.
//
// Erase waits for the object's turn, so it refuses a context from one of that object's methods. It fails as overloaded
// if one method keeps it waiting for five seconds.
//
// Erase reaches the links in all stores that the cluster knows of. It fails if one of them is down, but a store that has
// been down for ten minutes is forgotten, and keeps its links.
//
// Erase does not overwrite anything. Old data can remain in the free pages of objects.db until they are reused, in
// PostgreSQL's dead rows and log, and in exports and backups.
func Erase(ctx context.Context, at vatwork.Finder, kind, key string) error {
	if err := route.CheckKey(key); err != nil {
		return err
	}
	if keyed.IsMethodOf(ctx, kind, key) {
		return errors.New("saved: Erase: an object can't erase itself: use Remove, or call Erase in a new goroutine with a new context")
	}
	ctx = withoutKey(ctx)
	if err := references.RevokeLinks(ctx, at, kind, key); err != nil { // first, so that no holder writes the object again
		return fmt.Errorf("saved: Erase: %w", err)
	}
	if err := kindAt(at, kind).Erase(ctx, key); err != nil {
		return fmt.Errorf("saved: Erase: %w", err)
	}
	return nil
}
