package link

import (
	"slices"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/transport"
)

// Limits of what a reference can have: see package saved.
const (
	MaxRecipients = 64
	MaxLabelBytes = 256
	MaxSaved      = 1000
)

const MaxHolders = 64 // holders listed per saved reference; beyond: the rest are omitted

// Nobody stands for an empty list of recipients, which would otherwise mean everybody. CheckTerms refuses it.
const Nobody = "(empty list)"

// CheckTerms returns an error if no reference can have the terms.
func CheckTerms(t storeapi.Terms) error {
	if len(t.Recipients) > MaxRecipients {
		return storeapi.Refuse(storeapi.LimitExceeded, "saved: a reference for %d vats: at most %d are allowed", len(t.Recipients), MaxRecipients)
	}
	if slices.Contains(t.Recipients, Nobody) {
		return storeapi.Refuse(storeapi.InvalidArgument, "saved: no vat is given to For: give it at least one, or leave it out to admit everybody who has the URI")
	}
	if len(t.Label) > MaxLabelBytes {
		return storeapi.Refuse(storeapi.LimitExceeded, "saved: a label of %d bytes: at most %d are allowed", len(t.Label), MaxLabelBytes)
	}
	if t.Expires < 0 {
		return storeapi.Refuse(storeapi.InvalidArgument, "saved: a reference that expires before %d or after %d", storage.FirstTime.Year(), storage.LastTime.Year()-1)
	}
	if err := capability.CheckMethods(methodsOf(t)); err != nil {
		return storeapi.Refuse(storeapi.InvalidArgument, "saved: %w", err)
	}
	for _, id := range t.Recipients {
		if _, err := transport.ParseVatID(id); err != nil {
			return storeapi.Refuse(storeapi.InvalidArgument, "%w", err)
		}
	}
	return nil
}

func HasExpired(t storeapi.Terms, now time.Time) bool {
	return t.Expires != 0 && t.Expires <= now.UnixNano()
}

// Refuses returns why a vat cannot restore a reference now, or nil.
func Refuses(t storeapi.Terms, caller transport.VatID, now time.Time) error {
	switch {
	case HasExpired(t, now):
		return ErrExpired
	case len(t.Recipients) > 0 && !slices.Contains(t.Recipients, string(caller)):
		return refusedFor(caller)
	}
	return nil
}

// methodsOf returns the methods that t allows.
func methodsOf(t storeapi.Terms) (all []capnp.Method) {
	for _, m := range t.Methods {
		all = append(all, capnp.Method{InterfaceID: m.InterfaceID, MethodID: m.Ordinal, MethodName: m.Name})
	}
	return all
}

// DeriveTerms returns the terms of a reference that a holder saves, who has asked for t. It ends with its origin at the latest.
func DeriveTerms(origin, t storeapi.Terms) (_ storeapi.Terms, err error) {
	if err := CheckTerms(t); err != nil {
		return t, err
	}
	if origin.Expires != 0 && (t.Expires == 0 || origin.Expires < t.Expires) {
		t.Expires = origin.Expires
	}
	if len(t.Recipients) == 0 { // To delegate, a holder names the recipients.
		t.Recipients = origin.Recipients
	}
	t.Methods, err = MethodsWithin(origin.Methods, t.Methods)
	return t, err
}

// MethodsWithin returns those of the allowed methods that are wanted. An empty list means all methods.
func MethodsWithin(allowed, wanted []storeapi.Method) ([]storeapi.Method, error) {
	if len(allowed) == 0 {
		return wanted, nil
	}
	both := slices.DeleteFunc(slices.Clone(allowed), func(m storeapi.Method) bool {
		return len(wanted) > 0 && !slices.ContainsFunc(wanted, func(w storeapi.Method) bool {
			return w.InterfaceID == m.InterfaceID && w.Ordinal == m.Ordinal
		})
	})
	if len(both) == 0 {
		return nil, storeapi.Refuse(storeapi.InvalidArgument, "the saved reference allows none of the methods that are given to Only")
	}
	return both, nil
}

// sealMark precedes each recipient of narrowed terms, in stored entries and in calls. No vat has such an ID, so a reader that ignores
// Terms.Methods refuses the reference instead of allowing all methods.
const sealMark = "narrowed "

// Sealed returns t in the form for entries and calls.
func Sealed(t storeapi.Terms) storeapi.Terms {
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

// Unsealed is the reverse of Sealed.
func Unsealed(t storeapi.Terms) storeapi.Terms {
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
