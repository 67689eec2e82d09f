package link

import (
	"context"
	"fmt"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
	"github.com/vatwork/vatwork/vat/ref/std/persistent"
)

// The object of each reference has two more interfaces, which the store answers: Persistent of Cap'n Proto, and storeapi.Origin.

// The interface Persistent, whose references are URIs here.
type (
	saveParams  = persistent.PersistentSaveParams[string, storeapi.Terms]
	saveResults = persistent.PersistentSaveResults[string, storeapi.Terms]
)

var (
	persistentMethod  = persistent.PersistentMethods[string, storeapi.Terms](nil, nil)[0].Method
	originMethod      = storeapi.OriginMethods(nil, nil)[0].Method
	grantOriginMethod = storeapi.GrantOriginMethods(nil, nil)[0].Method
)

// The refusals of a holder's calls.
var (
	ErrTooManySaved = storeapi.Refuse(storeapi.LimitExceeded, "holders have saved %d references by one: at most that many are allowed, until some are revoked or expire", MaxSaved)
	ErrNotDerived   = storeapi.Refuse(storeapi.InvalidArgument, "the URI was not saved by this reference: only its host can revoke it")
)

// Save returns another URI for an object, for the holder of a reference to it.
func Save(ctx context.Context, c ref.Ref, t storeapi.Terms) (uri string, err error) {
	if err := CheckTerms(t); err != nil {
		return "", err
	}
	r, err := persistent.Persistent[string, storeapi.Terms]{Ref: c}.Save(ctx, saveParams{SealFor: Sealed(t)})
	if capnp.IsUnimplemented(err) {
		return "", fmt.Errorf("saved: Save needs a reference from Restore or Live: use Grant in the object's own method. With a store from Open, "+
			"use SaveLink for a durable object, and PlainKind.Save for a new object: %w", err)
	}
	return r.SturdyRef, err
}

// A SaveFunc answers Save for the holders of a reference.
type SaveFunc func(context.Context, storeapi.Terms) (uri string, err error)

// relayConfig returns the settings for a relay that keeps to a reference's terms. origin answers the method revoke.
func relayConfig(t storeapi.Terms, save SaveFunc, revoke capnp.Method, origin func() ref.Ref) kernel.RelayConfig {
	saver := func() ref.Ref {
		return persistent.PersistentFunc(func(ctx context.Context, p saveParams) (r saveResults, err error) {
			vat.Go(ctx)
			r.SturdyRef, err = save(ctx, Unsealed(p.SealFor))
			return r, err
		}).Ref
	}
	return kernel.RelayConfig{Only: methodsOf(t), Answer: map[uint64]func() ref.Ref{
		persistentMethod.InterfaceID: saver,
		revoke.InterfaceID:           origin,
	}}
}

// StoreRelayConfig is relayConfig for a reference in a store.
func StoreRelayConfig(t storeapi.Terms, save SaveFunc, origin func() ref.Ref) kernel.RelayConfig {
	return relayConfig(t, save, originMethod, origin)
}

// GrantRelayConfig is relayConfig for a grant.
func GrantRelayConfig(t storeapi.Terms, save SaveFunc, revoke func(ctx context.Context, token []byte) error) kernel.RelayConfig {
	return relayConfig(t, save, grantOriginMethod, func() ref.Ref { return storeapi.GrantOriginFunc(revoke).Ref })
}

// RevokeSaved revokes a URI that Save has made from c, directly or by way of other holders.
func RevokeSaved(ctx context.Context, c ref.Ref, uri string) error {
	method, id, err := revocationOf(uri)
	if err != nil {
		return err
	}
	call := ref.Begin(ctx, c, &method, capnp.ObjectSize{PointerCount: 1}, len(id))
	call.Params().SetData(0, id)
	defer call.End()
	if err = call.Wait().Err(); capnp.IsUnimplemented(err) {
		return exception.Failed("saved: not revoked: the object is not that of a saved reference")
	}
	return err
}

// revocationOf returns the method with which a holder revokes a URI, and its argument.
func revocationOf(uri string) (capnp.Method, []byte, error) {
	if storeapi.IsGrantLink(uri) {
		l, err := parseGrant(uri)
		return grantOriginMethod, l.token.Bytes(), err
	}
	_, s, err := Parse(uri)
	return originMethod, []byte(s.Digest()), err
}
