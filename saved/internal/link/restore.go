package link

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/base/errcode"
	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/base/stop"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/internal/follow"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// Restore finds the store of a URI in a directory of names, and returns the object. The caller must release it.
func Restore(ctx context.Context, at vatwork.Finder, uri string) (ref.Ref, error) {
	key, s, err := Parse(uri)
	if err != nil {
		return ref.Ref{}, err
	}
	store, err := findStore(ctx, at.Directory, Published(key))
	if err != nil {
		return ref.Ref{}, err
	}
	defer store.Release()
	return restoreFrom(ctx, at, key, s, store)
}

// findStore looks up the name of a store or front. The caller must release the result.
func findStore(ctx context.Context, directory func() names.Directory, name string) (store ref.Ref, err error) {
	var closer names.Record // of a node that has closed the store
	_ = Retry(ctx, func(ctx context.Context) error {
		d := directory()
		defer d.Release()
		store, err = names.Lookup[ref.Ref](ctx, d, name)
		if err == nil || goneIn(err) != nil { // No node will admit this guest again.
			return nil
		}
		if errors.Is(err, vat.NoSuchName) && storeapi.IsStore(name) {
			closer, _ = names.Describe(ctx, d, storeapi.ClosedName(name))
		}
		if closer.State == names.Live { // One that is gone may be restarting, which is worth the wait.
			return nil
		}
		return err
	})
	switch {
	case err == nil:
		return store, nil
	case closer.State != names.Absent:
		return ref.Ref{}, ErrClosed
	}
	return ref.Ref{}, fmt.Errorf("saved: no node that can be reached has the store of the reference: %w", errcode.Unavailable(err))
}

// Patience is how long a caller looks for a store, and then waits for its calls to go directly to the host, and no longer through the node that it has
// asked for the name. A node that has just started does not know all names, and a host may be restarting.
const Patience = 5 * time.Second

// These calls keep such references working while a vat stops.
func init() {
	capability.DeclareClass(stop.Background, storeapi.StoreMethods(nil, nil), "prove", "restore")
}

// Live returns a reference that restores a URI again whenever its store has another host. The caller must release it.
func Live(at vatwork.Finder, uri string) ref.Ref {
	if storeapi.IsGrantLink(uri) {
		return liveGrant(at, uri)
	}
	key, s, err := Parse(uri)
	if err != nil {
		return ref.Broken(err)
	}
	return names.FindBehind[ref.Ref](at.Vat(), directoryFor(at, uri), Published(key), func(ctx context.Context, store ref.Ref) (ref.Ref, error) {
		follow.MarkDurable(ctx)
		return restoreFrom(ctx, at, key, s, store)
	})
}

// restoreFrom restores a reference from its store.
func restoreFrom(ctx context.Context, at vatwork.Finder, key ed25519.PublicKey, s Secret, store ref.Ref) (ref.Ref, error) {
	if err := verify(ctx, at, key, storeapi.Store{Ref: store}); err != nil {
		return ref.Ref{}, err
	}
	object := storeapi.Store{Ref: store}.Restore(ctx, s[:])
	defer object.Release()
	if err := object.Resolve(ctx); err != nil {
		return ref.Ref{}, err
	}
	return kernel.Keep(at.Vat(), object), nil
}

// verify checks that the key of a store vouches for the vat that hosts it. The name proves nothing: any member can publish a free name.
func verify(ctx context.Context, at vatwork.Finder, key ed25519.PublicKey, store storeapi.Store) error {
	signature, err := store.Prove(ctx)
	if err != nil {
		return err
	}
	var hostErr error // ends the retries
	err = Retry(ctx, func(ctx context.Context) error {
		host, err := vatwork.HostOf(ctx, at, store)
		if err == nil && !ed25519.Verify(key, Proof(string(host)), signature) { // The handoff may not have happened yet.
			return exception.Disconnected("saved: the store is reached by way of the vat %s, for which its key does not vouch", host)
		}
		hostErr = err
		return nil
	})
	return cmp.Or(hostErr, err)
}

// Proof returns the text that a store signs for the vat that hosts it.
func Proof(host string) []byte { return []byte("vatwork/1 saved references:" + host) }

// Retry calls f until it returns nil. After Patience, it returns the last error.
func Retry(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, Patience)
	defer cancel()
	pauses := clock.Backoff{First: time.Millisecond, Max: Patience}
	for {
		if err := f(ctx); err == nil || !pauses.Sleep(ctx) {
			return err
		}
	}
}

// Caller returns the vat that restores a reference with the method that has ctx.
func Caller(ctx context.Context) transport.VatID {
	caller := vat.Caller(ctx)
	if caller.IsProxy { // An unknown caller must not match the vat that passed its call on.
		return "behind " + caller.ID
	}
	return caller.ID
}
