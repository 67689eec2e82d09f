package references

import (
	"context"
	"slices"
	"strings"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/vat"
)

// sealMark is in front of the recipients of narrowed terms, wherever a store that doesn't know Terms.Methods may read them. No vat has such
// an id, so that store refuses the reference. Otherwise it would allow all methods.
const sealMark = "narrowed "

// sealed returns t as entries and calls have it.
func sealed(t storeapi.Terms) storeapi.Terms {
	if len(t.Methods) == 0 {
		return t
	}
	ids := t.Recipients
	if len(ids) == 0 {
		ids = []string{""}
	}
	t.Recipients = nil
	for _, id := range ids {
		t.Recipients = append(t.Recipients, sealMark+id)
	}
	return t
}

// unsealed is the reverse of sealed.
func unsealed(t storeapi.Terms) storeapi.Terms {
	if len(t.Methods) == 0 {
		return t
	}
	ids := t.Recipients
	t.Recipients = nil
	for _, id := range ids {
		if id != sealMark {
			t.Recipients = append(t.Recipients, strings.TrimPrefix(id, sealMark))
		}
	}
	return t
}

// methodsOf returns the methods that t allows.
func methodsOf(t storeapi.Terms) (all []capnp.Method) {
	for _, m := range t.Methods {
		all = append(all, capnp.Method{InterfaceID: m.InterfaceID, MethodID: m.Ordinal, MethodName: m.Name})
	}
	return all
}

// within returns those of the allowed methods that are wanted. An empty list means all methods.
func within(allowed, wanted []storeapi.Method) ([]storeapi.Method, error) {
	if len(allowed) == 0 {
		return wanted, nil
	}
	both := slices.DeleteFunc(slices.Clone(allowed), func(m storeapi.Method) bool {
		return len(wanted) > 0 && !slices.ContainsFunc(wanted, func(w storeapi.Method) bool {
			return w.InterfaceID == m.InterfaceID && w.Ordinal == m.Ordinal
		})
	})
	if len(both) == 0 {
		return nil, exception.Failed("the saved reference allows none of the methods that are given to Only")
	}
	return both, nil
}

var originMethod = storeapi.OriginMethods(nil, nil)[0].Method

// newOrigin returns an object with which the holders of a reference revoke those that they have saved by it.
func (s *Store) newOrigin(held digest) storeapi.Origin {
	return storeapi.OriginFunc(func(ctx context.Context, text []byte) error {
		vat.Go(ctx)
		given := digest(text)
		for d := given; d != ""; { // at most MaxSaved times
			r, err := s.read(ctx, d)
			if err == errNone {
				return nil
			} else if err != nil {
				return err
			}
			if d = digest(r.Origin); d == held {
				return s.revoke(context.WithoutCancel(ctx), errRevoked, given)
			}
		}
		return exception.Failed("the URI was not saved by this reference: only its host can revoke it")
	})
}

// RevokeSaved is saved.Revoke.
func RevokeSaved(ctx context.Context, c capnp.Client, uri string) error {
	_, s, err := parse(uri)
	if err != nil {
		return err
	}
	answer, release := c.SendCall(ctx, capnp.Send{
		Method: originMethod, ArgsSize: capnp.ObjectSize{PointerCount: 1},
		PlaceArgs: func(to capnp.Struct) error { return to.SetData(0, []byte(s.digest())) },
	})
	defer release()
	if _, err = answer.Struct(); capnp.IsUnimplemented(err) {
		return exception.Failed("saved: not revoked: the object is not that of a saved reference, or its host is too old for that")
	}
	return err
}
