package references

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/clock"
	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/savedapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref/std/persistent"
)

// Restore is saved.RestoreBy.
func Restore(ctx context.Context, directory func() names.Directory, host HostFunc, uri string) (capnp.Client, error) {
	key, s, err := parse(uri)
	if err != nil {
		return capnp.Client{}, err
	}
	var store capnp.Client
	err = retry(ctx, func(ctx context.Context) (err error) {
		d := directory()
		defer d.Release()
		store, err = names.Lookup[capnp.Client](ctx, d, published(key))
		return err
	})
	if err != nil {
		return capnp.Client{}, fmt.Errorf("saved: no node that can be reached has the store of the reference: %w", err)
	}
	defer store.Release()
	return restoreFrom(ctx, host, key, s, store)
}

// patience is how long a caller looks for a store, and then waits for its calls to go directly to the host, and no longer through the node that it has
// asked for the name. A node that has just started does not know all names, and a host may be restarting.
const patience = 5 * time.Second

// A HostFunc is saved.HostFunc.
type HostFunc = func(context.Context, capnp.Client) (transport.VatID, error)

// HostOf asks the vat of a program where the calls on an object go.
func HostOf(at vatwork.Finder) HostFunc {
	return func(ctx context.Context, c capnp.Client) (transport.VatID, error) { return vatwork.HostOf(ctx, at, c) }
}

func Live(at vatwork.Finder, uri string) capnp.Client {
	key, s, err := parse(uri)
	if err != nil {
		return capnp.ErrorClient(err)
	}
	return names.FindBehind[capnp.Client](at.Vat(), at.Directory, published(key), func(ctx context.Context, store capnp.Client) (capnp.Client, error) {
		return restoreFrom(ctx, HostOf(at), key, s, store)
	})
}

// restoreFrom restores a reference from its store. The client may belong to another vat than that of this program, or to go-capnp alone: see RestoreBy. So
// capnpc-go's code calls it.
func restoreFrom(ctx context.Context, host HostFunc, key ed25519.PublicKey, s secret, store capnp.Client) (capnp.Client, error) {
	if err := verify(ctx, host, key, savedapi.Store(store)); err != nil {
		return capnp.Client{}, err
	}
	answer, release := savedapi.Store(store).Restore(ctx, func(p savedapi.Store_restore_Params) error { return p.SetSecret(s[:]) })
	defer release()
	results, err := answer.Struct()
	if err != nil {
		return capnp.Client{}, err
	}
	return results.Object().AddRef(), nil
}

// verify checks that the key of a store vouches for the vat that hosts it. The name proves nothing: any member can publish a free name.
func verify(ctx context.Context, host HostFunc, key ed25519.PublicKey, store savedapi.Store) error {
	answer, release := store.Prove(ctx, nil)
	defer release()
	results, err := answer.Struct()
	if err != nil {
		return err
	}
	signature, err := results.Signature()
	if err != nil {
		return err
	}
	var failed error // by host
	err = retry(ctx, func(ctx context.Context) error {
		var at transport.VatID
		if at, failed = host(ctx, capnp.Client(store)); failed != nil || ed25519.Verify(key, proof(string(at)), signature) {
			return nil
		}
		return exception.Disconnected("saved: the store is reached by way of the vat %s, for which its key does not vouch", at)
	})
	return cmp.Or(failed, err)
}

// proof returns the text that a store signs for the vat that hosts it.
func proof(host string) []byte { return []byte("vatwork/1 saved references:" + host) }

// retry calls f until it returns nil. After patience, it returns the last error.
func retry(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for pause := time.Millisecond; ; pause *= 2 {
		if err := f(ctx); err == nil || !clock.Sleep(ctx, pause) {
			return err
		}
	}
}

// Save returns another URI for an object, for the holder of a reference to it.
func Save(ctx context.Context, c capnp.Client, t storeapi.Terms) (uri string, err error) {
	if err := checkTerms(t); err != nil {
		return "", err
	}
	params := &saveParams{SealFor: sealed(t)}
	answer, release := c.SendCall(ctx, capnp.Send{
		Method: persistentMethod, ArgsSize: params.CapnpSize(), PlaceArgs: func(to capnp.Struct) error { return vat.WriteStruct(nil, params, to) },
	})
	defer release()
	results, err := answer.Struct()
	if capnp.IsUnimplemented(err) {
		return "", fmt.Errorf("saved: only objects of a store can be saved, see Kind.Save: %w", err)
	}
	if err != nil && strings.Contains(err.Error(), `vat id "`+sealMark) {
		return "", errors.New("saved: the host of the object is too old to know saved.Only: nothing was saved")
	}
	if err != nil {
		return "", err
	}
	var r saveResults
	err = vat.ReadStruct(nil, results, &r)
	return r.SturdyRef, err
}

// The interface Persistent of Cap'n Proto, whose references are URIs here.
type (
	persistentObject = persistent.Persistent[string, storeapi.Terms]
	saveParams       = persistent.PersistentSaveParams[string, storeapi.Terms]
	saveResults      = persistent.PersistentSaveResults[string, storeapi.Terms]
)

var persistentMethod = persistent.PersistentMethods[string, storeapi.Terms](nil, nil)[0].Method
