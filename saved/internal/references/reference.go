package references

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/methods"
	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/exception"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// A reference is an entry of the store.
type reference struct {
	storeapi.Reference
	digest digest
}

// A secret is the part of a URI that proves the right to use a reference.
type secret [16]byte

// A digest is the hash of a secret. Stores keep only the digest.
type digest string

func newSecret() (s secret) {
	_, _ = rand.Read(s[:]) // It never fails.
	return s
}

func (s secret) digest() digest {
	sum := sha256.Sum256(s[:])
	return digest(sum[:])
}

func (d digest) String() string { return fmt.Sprintf("%.4x", string(d)) }

// entries returns the database entries for r.
func (r *reference) entries() ([]database.Entry, error) {
	entry := r.Reference
	entry.Terms = sealed(r.Terms)
	value, err := ref.Marshal(&entry)
	all := []database.Entry{{Key: references + string(r.digest), Value: value}}
	for _, key := range r.indexes() {
		all = append(all, database.Entry{Key: key, Value: present})
	}
	return all, err
}

// indexes returns the keys of the index entries for r.
func (r *reference) indexes() []string {
	keys := []string{byObject + string(r.Object) + string(r.digest)}
	if len(r.Origin) > 0 {
		keys = append(keys, byOrigin+string(r.Origin)+string(r.digest), byRoot+string(r.Root)+string(r.digest))
	}
	if r.Terms.Expires != 0 {
		keys = append(keys, expiryKey(r.Terms.Expires)+string(r.digest))
	}
	return keys
}

func expiryKey(nanoseconds int64) string {
	return byExpiry + string(binary.BigEndian.AppendUint64(nil, uint64(nanoseconds)))
}

// read returns the entry of a reference.
func (s *Store) read(ctx context.Context, d digest) (*reference, error) {
	value, err := s.get(ctx, references+string(d))
	if err != nil {
		return nil, err
	}
	return decode(d, value)
}

// decode reads a value that entries has encoded. All errors are a *DamagedError.
func decode(d digest, value []byte) (*reference, error) {
	r := &reference{digest: d}
	if err := ref.Unmarshal(value, &r.Reference); err != nil {
		return nil, &database.DamagedError{Err: err}
	}
	r.Terms = unsealed(r.Terms)
	return r, nil
}

// get returns the value of an entry, or errNone. Other errors have the type disconnected, so that live references try again.
func (s *Store) get(ctx context.Context, key string) ([]byte, error) {
	value, err := s.database().Get(ctx, key)
	switch {
	case err == nil && value == nil:
		return nil, errNone
	case err == nil:
		return value, nil
	case s.running.Err() != nil:
		return nil, errClosed
	}
	return nil, exception.Unread("the store of saved references", err)
}

// readAll returns a reference and the keys of all its entries. If it is damaged, the result comes from its index entries.
func (s *Store) readAll(ctx context.Context, d digest) (*reference, []string, error) {
	r, err := s.read(ctx, d)
	if err == nil {
		return r, append(r.indexes(), references+string(d)), nil
	} else if !storage.IsDamaged(err) {
		return nil, nil, err
	}
	r, keys := &reference{digest: d}, []string{references + string(d)}
	for _, index := range []string{byObject, byOrigin, byRoot, byExpiry} {
		for e, err := range s.database().Range(ctx, index, "") {
			if err != nil && !storage.IsDamaged(err) {
				return nil, nil, err
			}
			if !strings.HasSuffix(e.Key, string(d)) {
				continue
			}
			keys = append(keys, e.Key)
			if index == byObject {
				r.Object = []byte(e.Key[len(byObject) : len(e.Key)-len(d)])
			}
		}
	}
	return r, keys, nil
}

// digestsAt returns the digests behind an index.
func (s *Store) digestsAt(ctx context.Context, index string) (all []digest, err error) {
	for e, err := range s.database().Range(ctx, index, "") {
		if err != nil && !storage.IsDamaged(err) { // Only the key matters.
			return nil, err
		}
		all = append(all, digest(e.Key[len(index):]))
	}
	return all, nil
}

// add saves a reference, with other entries, and returns its URI.
func (s *Store) add(ctx context.Context, what storeapi.Reference, others ...database.Entry) (uri string, err error) {
	if err := checkTerms(what.Terms); err != nil {
		return "", err
	}
	secret := newSecret()
	what.Created = time.Now().UnixNano()
	r := &reference{what, secret.digest()}
	entries, err := r.entries()
	if err != nil {
		return "", err
	}
	if err := s.database().Set(ctx, append(entries, others...)...); err != nil {
		return "", fmt.Errorf("saved: not saved: %w", cmp.Or(context.Cause(s.running), err))
	}
	if hasExpired(r.Terms, time.Now()) { // No error: the end may have been near, or the holder's clock may differ.
		s.Logger.Warn("a reference has expired before it was saved", "reference", r.digest.String(), "label", r.Terms.Label, "expires", storeapi.Time(r.Terms.Expires))
	}
	return format(s.public(), secret, s.nodes()...), nil
}

// share saves another reference to the object of the reference d. The new reference allows no methods that d forbids. If endsWithIt is set,
// it ends with d at the latest.
func (s *Store) share(ctx context.Context, d digest, t storeapi.Terms, endsWithIt bool) (uri string, err error) {
	s.revoking.RLock()
	defer s.revoking.RUnlock()
	from, err := s.read(ctx, d)
	if err != nil {
		return "", err
	}
	if err := checkTerms(t); err != nil {
		return "", err
	}
	if t.Methods, err = within(from.Terms.Methods, t.Methods); err != nil {
		return "", err
	}
	r := storeapi.Reference{Terms: t, Object: from.Object}
	if endsWithIt {
		r.Origin, r.Root = []byte(d), []byte(cmp.Or(digest(from.Root), d))
		if end := from.Terms.Expires; end != 0 && (t.Expires == 0 || end < t.Expires) {
			r.Terms.Expires = end
		}
	}
	return s.add(ctx, r)
}

// ShareObject saves another reference to an object, and returns its URI.
func (s *Store) ShareObject(ctx context.Context, object string, t storeapi.Terms) (uri string, err error) {
	s.revoking.RLock()
	defer s.revoking.RUnlock()
	if _, _, err := s.readObject(ctx, object); err != nil {
		return "", err
	}
	return s.add(ctx, storeapi.Reference{Terms: t, Object: []byte(object)})
}

// Limits of what a reference can have: see package saved.
const (
	MaxRecipients = 64
	MaxLabelBytes = 256
	MaxSaved      = 1000
)

func checkTerms(t storeapi.Terms) error {
	if len(t.Recipients) > MaxRecipients {
		return fmt.Errorf("saved: a reference for %d vats: at most %d are allowed", len(t.Recipients), MaxRecipients)
	}
	if len(t.Label) > MaxLabelBytes {
		return fmt.Errorf("saved: a label of %d bytes: at most %d are allowed", len(t.Label), MaxLabelBytes)
	}
	if t.Expires < 0 {
		return fmt.Errorf("saved: a reference that expires before %d or after %d", storage.FirstTime.Year(), storage.LastTime.Year()-1)
	}
	if err := methods.Check(methodsOf(t)); err != nil {
		return fmt.Errorf("saved: %w", err)
	}
	for _, id := range t.Recipients {
		if _, err := transport.ParseVatID(id); err != nil {
			return err
		}
	}
	return nil
}

var errClosed = exception.Disconnected("the store of saved references has closed")

// Gone is saved.Gone.
const Gone vat.ErrorCode = "the saved reference is gone"

var (
	errNone    = gone("there is no such saved reference: it was revoked, or has expired")
	errRevoked = gone("revoked")
	errExpired = gone("the saved reference has expired")
)

// A goneError has the code Gone, and a text of its own.
type goneError string

func (e goneError) Error() string { return string(e) }
func (e goneError) Unwrap() error { return Gone }

func gone(text string) error { return &exc.Exception{Type: exc.Failed, Cause: goneError(text)} }
