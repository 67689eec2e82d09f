package saved

import (
	"context"
	"encoding/hex"
	"iter"
	"log/slog"
	"slices"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/capability/methods"
	"github.com/vatwork/vatwork/saved/database"
	"github.com/vatwork/vatwork/saved/internal/references"
	"github.com/vatwork/vatwork/saved/internal/storage"
	"github.com/vatwork/vatwork/saved/savedapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/names"
	"github.com/vatwork/vatwork/vat/ref"
)

// What a database has to do for this package is described in package [database].
type (
	Database       = database.Database
	SharedDatabase = database.SharedDatabase
	Held           = database.Held
	Entry          = database.Entry
	DamagedError   = database.DamagedError

	SlotDatabase = database.SlotDatabase
	Membership   = database.Membership
	Presence     = database.Presence
	Ownership    = database.Ownership
)

// Slots is the number of slots into which the keys of objects fall.
const Slots = database.Slots

// OpenFile opens a Database in a file, and makes the file if there is none. Errors say what to do.
func OpenFile(path string) (Database, error) { return storage.OpenFile(path) }

// Options are the settings of a store. The zero value of a field means the default in its comment.
type Options struct {
	// Database keeps the entries of the store. The store closes it. nil means the file saved.db in the data folder of the
	// node.
	Database Database

	// Shared keeps the entries for several nodes, in place of Database: see package postgres. Open then waits until this node has them.
	// Open refuses Shared while saved.db still has references.
	Shared SharedDatabase

	// Nodes are the nodes that URIs name, for programs outside the cluster: see [Nodes] and ClientConfig.Nodes of package vatwork. nil means this
	// node, and also others if the store is shared. Loopback addresses are named only if this node has no other one, and only for [Dial]. An empty list means none.
	Nodes []string

	// Idle is the time without calls after which an object is shut down. This may take up to twice as long. 0 means a minute.
	Idle time.Duration

	// OnHost is called in its own goroutine when this node begins to host the objects: after Open and, if the store is shared, each time after another
	// node may have had it. Use it to continue what the objects were doing: see [Kind.All]. ctx ends when the node stops hosting them. Close waits for
	// OnHost. nil means nothing.
	OnHost func(ctx context.Context)

	// Logger gets errors that no caller sees. nil means the logger of the node.
	Logger *slog.Logger
}

// A Store keeps saved references, and hosts their objects. All methods may be called from any goroutine.
type Store struct{ store *references.Store }

// Open opens the store of a node, and publishes it for others. It serves the references to objects of the given kinds. The
// caller must close the store, after the node.
func Open(ctx context.Context, node *vatwork.Node, o Options, kinds ...AnyKind) (*Store, error) {
	all := make([]*references.Kind, len(kinds))
	for i, k := range kinds {
		all[i] = k.of()
	}
	s, err := references.Open(ctx, node, references.Options(o), all)
	if err != nil {
		return nil, err
	}
	return &Store{s}, nil
}

// Close ends the store. It shuts down all objects, and waits a few seconds for their methods. Methods with vat.GoUntilShutdown end at once. Calls
// on the objects fail from then on. A second Close waits for the first one, and returns the same error.
func (s *Store) Close() error { return s.store.Close() }

// Refused returns how many attempts to restore a reference were refused, because it is for other vats or has expired. The log has the details.
func (s *Store) Refused() uint64 { return s.store.Refused.Load() }

// SaveKey saves a reference to the object of a kind with the given key, and returns its URI. So programs outside the cluster can call the object, and
// store it elsewhere: see [At]. The URI can have terms, and can be revoked, like any other one of the store. Calls on it go through the node that has
// the store.
func (s *Store) SaveKey(ctx context.Context, kind, key string, all ...Term) (uri string, err error) {
	return s.store.SaveKey(ctx, kind, key, termsOf(all))
}

// Share returns another URI for the object of a reference. The new reference is independent, but allows no methods that the old one forbids.
// id is as for Revoke.
func (s *Store) Share(ctx context.Context, id string, all ...Term) (uri string, err error) {
	return s.store.Share(ctx, id, termsOf(all))
}

// Revoke ends a reference at once, and all references that its holders have saved. Calls on them fail as "revoked", including running
// calls. id is the URI, or Listed.ID, or at least the first 8 digits of the ID. Revoke also succeeds if there is no such reference.
//
// After Revoke has returned nil, no method begins for those references. For an object by key, Revoke therefore waits
// until the object's node has canceled the calls that it has, and fails if that node does not answer.
func (s *Store) Revoke(ctx context.Context, id string) error {
	_, err := s.store.Revoke(ctx, id)
	return err
}

// A Listed describes a reference of a store. It has no URI, because the store does not know the URI.
type Listed struct {
	ID         string // as Revoke takes it
	Kind       string // of its object
	Label      string
	Recipients []transport.VatID // empty: any vat
	Created    time.Time
	Expires    time.Time // zero: never
	Object     string    // references with the same Object have the same object
	Origin     string    // the ID of the reference that it ends with; "" for none
	IsDamaged  bool      // the store can read only the ID; Revoke works

	Methods []string          // that it allows, such as "Room.read"; empty: all
	Holders []transport.VatID // other vats that hold it at the moment, at most 64
}

// List yields all references of the store, in the order of their ids.
func (s *Store) List(ctx context.Context) iter.Seq2[Listed, error] {
	return func(yield func(Listed, error) bool) {
		for l, err := range s.store.List(ctx, "") {
			if !yield(listedOf(l), err) {
				return
			}
		}
	}
}

func listedOf(from storeapi.Listed) Listed {
	r := from.Reference
	l := Listed{
		ID: hex.EncodeToString(from.Digest), Kind: from.Kind, Label: r.Terms.Label, Created: storeapi.Time(r.Created), Expires: storeapi.Time(r.Terms.Expires),
		Object: r.Name(), Origin: hex.EncodeToString(r.Origin), IsDamaged: len(r.Object) == 0,
	}
	for _, id := range r.Terms.Recipients {
		l.Recipients = append(l.Recipients, transport.VatID(id))
	}
	for _, id := range from.Holders {
		l.Holders = append(l.Holders, transport.VatID(id))
	}
	l.Methods = r.Terms.MethodNames()
	return l
}

// ReadListed reads an entry of savedapi.Admin.list.
func ReadListed(from savedapi.Listed) (Listed, error) {
	var l storeapi.Listed
	err := vat.ReadStruct(nil, from, &l)
	return listedOf(l), err
}

// Limits of what a reference can have.
const (
	MaxRecipients  = references.MaxRecipients // vats that may use one saved reference; beyond: saving fails
	MaxLabelBytes  = references.MaxLabelBytes // bytes of a label; beyond: saving fails
	MaxRecipeBytes = storage.MaxRecipeBytes   // bytes of persisted state (a recipe); beyond: saving fails

	// MaxSaved counts all references that holders save, directly or indirectly, from one reference of Kind.Save or
	// Store.Share. So no holder can fill the disk.
	MaxSaved = references.MaxSaved // references derived from one saved reference; beyond: saving fails until some are revoked or expire
)

// A Term binds a saved reference to a condition, or gives it a label.
type Term func(*terms)

type terms storeapi.Terms

// For lets only the given vats restore the reference. Their sessions prove who they are. Saving fails if no vat is
// given: leave For out to admit everybody who has the URI.
//
// A vat that forwards a call counts as its caller. So if you name a node, its clients can use the URI, too.
func For(vats ...transport.VatID) Term {
	return func(t *terms) {
		if len(vats) == 0 {
			t.Recipients = append(t.Recipients, references.Nobody)
		}
		for _, id := range vats {
			t.Recipients = append(t.Recipients, string(id))
		}
	}
}

// Expires ends the reference at the given time, even while it is in use. The store
// removes the reference, and its object with the last one, ten minutes later or more: the clock may be wrong for a moment.
//
// With a time that has passed, saving succeeds, but the reference is [Gone] from the start, and the store logs a warning.
func Expires(at time.Time) Term { return func(t *terms) { t.Expires = nanoseconds(at) } }

// Only allows the methods of an interface, or those among them that have the given names, as vat.Only does:
//
//	uri, err := rooms.Save(ctx, recipe, saved.Only(chat.RoomMethods, "read"))
//
// Other calls fail as vat.Forbidden. References in the results of allowed methods are narrowed in the same way, and end with the saved
// reference, as do callbacks: see vat.Narrow. References that [Save] and [Store.Share] make from it never allow more.
//
// Saving fails for an empty list of names. Go can't tell a nil list from no names at all, so that allows all methods of
// the interface: start a computed list with []string{}.
func Only[S any](generated func([]ref.Method, S) []ref.Method, names ...string) Term {
	return func(t *terms) {
		for _, m := range methods.Pick(generated, names) {
			t.Methods = append(t.Methods, storeapi.Method{InterfaceID: m.InterfaceID, Ordinal: m.MethodID, Name: m.MethodName})
		}
	}
}

// Label gives the reference a note for people: `vatnode saved list` shows it.
func Label(text string) Term { return func(t *terms) { t.Label = text } }

// nanoseconds returns a time as entries have it: 0 for the zero time, and -1 if they cannot have it.
func nanoseconds(at time.Time) int64 {
	switch {
	case at.IsZero():
		return 0
	case at.Before(storage.FirstTime) || at.After(storage.LastTime):
		return -1
	}
	return at.UnixNano()
}

func termsOf(all []Term) storeapi.Terms {
	var t terms
	for _, x := range all {
		x(&t)
	}
	// Several terms add up, so an empty list is harmless beside another one.
	if slices.ContainsFunc(t.Recipients, func(id string) bool { return id != references.Nobody }) {
		t.Recipients = slices.DeleteFunc(t.Recipients, func(id string) bool { return id == references.Nobody })
	}
	return storeapi.Terms(t)
}

// Scheme is the prefix of all URIs of saved references.
const Scheme = references.Scheme

// Restore returns the object of a saved reference. The reference breaks when its host stops: see [Live]. If you pass it on, the receiver
// connects directly to the host. Clients generated by capnpc-go must be released.
func Restore[C ref.Kind](ctx context.Context, at vatwork.Finder, uri string) (C, error) {
	c, err := references.Restore(withoutKey(ctx), at.Directory, references.HostOf(at), uri)
	return vat.FromClient[C](at.Vat(), c), err
}

// RestoreBy is like [Restore], for a program that has no vat in the cluster, and calls through a vat that it trusts, as vatnode does
// through the control socket of a node. directory returns a directory of names, which RestoreBy releases. host asks that vat where the
// calls on an object go.
func RestoreBy(ctx context.Context, directory func() names.Directory, host HostFunc, uri string) (capnp.Client, error) {
	return references.Restore(ctx, directory, host, uri)
}

// A HostFunc is like vat.Vat.HostOf. It borrows the client.
type HostFunc func(context.Context, capnp.Client) (transport.VatID, error)

// Live returns a live reference to the object of a saved reference, as vatwork.Find does for a name. It does not wait. When the
// host stops, long calls fail as disconnected, and new ones wait until the store is served again. If the reference is revoked
// or has expired, they fail with [Gone].
//
// If you pass it on, the calls of the receiver go through your node, until it closes. To let the receiver connect directly to the host, pass on
// the result of [Restore], or the URI. Clients generated by capnpc-go must be released.
func Live[C ref.Kind](at vatwork.Finder, uri string) C {
	return vat.FromClient[C](at.Vat(), references.Live(at, uri))
}

// Save returns another URI for an object that was restored or found by [Live]. The new reference, and all calls on it, end with the
// reference of the caller.
func Save[C ref.Kind](ctx context.Context, x C, all ...Term) (uri string, err error) {
	c := vat.ToClient(nil, x)
	defer c.Release()
	return references.Save(ctx, c, termsOf(all))
}

// Revoke ends a URI that [Save] has made from x, like [Store.Revoke]. So a holder can take back what it has passed on.
func Revoke[C ref.Kind](ctx context.Context, x C, uri string) error {
	c := vat.ToClient(nil, x)
	defer c.Release()
	return references.RevokeSaved(ctx, c, uri)
}

// Dial returns the object of a saved reference to a program that has nothing but the URI: no node, no key file, and no entry in a list.
//
//	room, client, err := saved.Dial[chat.Room](ctx, uri)
//	if err != nil { … }
//	defer client.Close()
//
// The node lets the program in for that object, and shows it no names. The reference is live, as with [Live]. ctx applies only to Dial. The
// caller must close the client, and release a reference of capnpc-go's code. If the reference was revoked or has expired, the error is [Gone].
//
// set changes the settings of the client. A reference that was saved [For] certain vats needs ClientConfig.Key, and ClientConfig.Nodes replaces
// the nodes in the URI.
func Dial[C ref.Kind](ctx context.Context, uri string, set ...func(*vatwork.ClientConfig)) (x C, client *vatwork.Client, err error) {
	var cfg vatwork.ClientConfig
	for _, f := range set {
		f(&cfg)
	}
	c, client, err := references.Dial(ctx, uri, cfg)
	if err != nil {
		return x, nil, err
	}
	return vat.FromClient[C](client.Vat(), c), client, nil
}

// Nodes returns the nodes that a URI names, as ClientConfig.Nodes of package vatwork takes them. [Dial] connects to these. There are none if
// Options.Nodes says so, or if the host listened only for programs on its machine when the reference was saved. Dial also finds such a host.
func Nodes(uri string) []string { return references.Nodes(uri) }

// CheckURI returns an error if uri is malformed. It asks no node, and the error does not quote the secret.
func CheckURI(uri string) error { return references.CheckURI(uri) }

// Gone is the error code of Restore, and of calls, when a saved reference was revoked or has
// expired:
//
//	if errors.Is(err, saved.Gone) { // forget the URI
const Gone = references.Gone
