package command

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/exc"
	"github.com/spf13/cobra"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/internal/storeapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/names"
)

func newSavedCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "saved",
		Short: "List and revoke saved references",
		Long:  "Lists and revokes the saved references of a program that has a store of them, and lists objects by key: see package saved.",
	}
	group(cmd)
	cmd.AddCommand(newSavedListCommand(), newSavedRevokeCommand(), newSavedKeysCommand())
	return cmd
}

func newSavedKeysCommand() *cobra.Command {
	x := newCaller()
	return x.query.withJSON(x.query.command(
		&cobra.Command{
			Use:   "keys KIND",
			Short: "List the keys of the objects of a kind",
			Long: `Lists the keys of all objects of a kind that have something on disk, whichever nodes serve them: see Serve of package saved.
"vatnode call KIND/KEY" calls one of them. Keys are printed as they are found, in no order. With --json each line is a string.`,
			Example: "  vatnode saved keys room --data data/one",
		},
		func(ctx context.Context, node control.Control, args []string) (err error) {
			ctx, cancel := context.WithCancelCause(ctx)
			defer cancel(nil)
			late := time.AfterFunc(x.timeout, func() { cancel(fmt.Errorf("no more keys within %v: --timeout", x.timeout)) })
			defer late.Stop()
			if x.directory, err = directory(ctx, node, ""); err != nil {
				return err
			}
			defer x.directory.Release()
			if !saved.IsServed(ctx, x, args[0]) {
				return &notFound{fmt.Sprintf("no node serves objects of the kind %q by key", args[0])}
			}
			for key, err := range saved.Keys(ctx, x, args[0]) {
				if err != nil {
					return plain(err)
				}
				if err := x.printLine(key, key); err != nil {
					return err
				}
				late.Reset(x.timeout)
			}
			return nil
		}))
}

// A savedReference is a line of `vatnode saved list`.
type savedReference struct {
	ID         string     `json:"id"`
	Kind       string     `json:"kind"`
	Object     string     `json:"object"` // equal for references to one object
	Label      string     `json:"label,omitempty"`
	Recipients []string   `json:"recipients,omitempty"` // vat ids; none: any vat
	Created    time.Time  `json:"created"`
	Expires    *time.Time `json:"expires,omitempty"`
	Origin     string     `json:"origin,omitempty"`  // the reference through which it was saved, and with which it ends
	Methods    []string   `json:"methods,omitempty"` // that it allows; none: all
	Holders    []string   `json:"holders,omitempty"` // ids of the vats that hold it at the moment
	Damaged    bool       `json:"damaged,omitempty"`
}

func newSavedListCommand() *cobra.Command {
	q := &query{}
	return q.withJSON(q.short(
		&cobra.Command{
			Use:   "list",
			Short: "List the saved references of a node",
			Long: `Lists the saved references of a node whose program has a store of them. If you ask another node, the error says which one that is.
Lines with one OBJECT lead to one object. ONLY has the methods that a reference allows, and HELD BY the vats that hold it at the moment.
The URIs are not listed: the store does not know them.`,
			Example: "  vatnode saved list --data data/chat",
		},
		func(ctx context.Context, node control.Control, _ []string) error {
			store, err := savedStore(ctx, node)
			if err != nil {
				return err
			}
			defer store.Release()
			all, err := listSaved(ctx, store)
			if err != nil {
				return plain(err)
			}
			return q.printTable(all, "ID\tKIND\tOBJECT\tLABEL\tFOR\tCREATED\tEXPIRES\tONLY\tHELD BY", func(line func(...any)) {
				for _, r := range all {
					if r.Damaged {
						line(r.ID[:8], "?", "?", "damaged: revoke it", "?", "?", "?", "?", "?")
						continue
					}
					expires := "never"
					if r.Expires != nil {
						expires = r.Expires.Format(time.DateTime)
					}
					var holders []string
					for _, id := range r.Holders {
						holders = append(holders, transport.VatID(id).Short())
					}
					line(r.ID[:8], r.Kind, r.Object[:8], r.Label, cmp.Or(strings.Join(r.Recipients, ","), "any"), r.Created.Format(time.DateTime), expires,
						cmp.Or(strings.Join(r.Methods, ","), "all"), cmp.Or(strings.Join(holders, ","), "-"))
				}
			})
		}))
}

func newSavedRevokeCommand() *cobra.Command {
	q := &query{}
	return q.short(
		&cobra.Command{
			Use:   "revoke REFERENCE",
			Short: "Revoke a saved reference",
			Long: `Ends a saved reference at once, also for those who use it, and the references that its holders have saved by it. Others to
the same object go on. REFERENCE is a URI, or an ID of "vatnode saved list".`,
			Example: "  vatnode saved revoke 5f2c91e0 --data data/chat",
		},
		func(ctx context.Context, node control.Control, args []string) error {
			store, err := savedStore(ctx, node)
			if err != nil {
				return err
			}
			defer store.Release()
			found, err := store.Revoke(ctx, args[0])
			return orMissing(found, err, &notFound{"there is no such saved reference"})
		})
}

// restore returns the object of a saved reference. The caller must release it. The node restores the reference, so if only certain vats may
// use it, the node must be one of them.
func (x *caller) restore(ctx context.Context, uri string) (capnp.Client, error) {
	c, err := saved.RestoreBy(ctx, x.directory.AddRef, x.hostOf, uri)
	return c, plain(err)
}

// withLink calls use with the object of the saved reference in args[0], without a node on this machine.
func (x *caller) withLink(ctx context.Context, args []string, use func(context.Context, target, []string) error) error {
	dialing, cancel := x.bounded(ctx)
	defer cancel()
	object, client, err := saved.Dial[capnp.Client](dialing, args[0], func(cfg *vatwork.ClientConfig) {
		cfg.Name, cfg.Key, cfg.Logger, cfg.Metadata = "vatnode", x.key, slog.New(slog.DiscardHandler), map[string]string{}
		for _, pair := range x.metadata {
			key, value, _ := strings.Cut(pair, "=")
			cfg.Metadata[key] = value
		}
	})
	if err != nil {
		return err
	}
	x.query.vat = client.Vat()
	return cmp.Or(x.withObject(ctx, object, args, use), client.Close())
}

// savedStore returns the store of a node. The caller must release it.
func savedStore(ctx context.Context, node control.Control) (storeapi.Admin, error) {
	store := storeapi.Admin{Ref: node.Exposed(ctx, "saved")}
	err := store.Resolve(ctx)
	if err != nil && exc.TypeOf(err) == exc.Failed && ctx.Err() == nil { // The reference is null.
		err = noStore(ctx, node)
	}
	return store, plain(err)
}

// noStore returns the error for a node without a store. It says which nodes have one: only their users may see and revoke references.
func noStore(ctx context.Context, node control.Control) error {
	all, err := listNames(ctx, node)
	if err != nil {
		return err
	}
	var hosts []string
	for _, r := range all {
		if strings.HasPrefix(r.Name, "saved/") && r.State == names.Live && !slices.Contains(hosts, r.HolderName) {
			hosts = append(hosts, r.HolderName)
		}
	}
	if len(hosts) == 0 {
		return errors.New("no node of the cluster has a store of saved references")
	}
	return fmt.Errorf("this node has no store of saved references, but %s has: run the command on its machine, with its --data", strings.Join(hosts, " or "))
}

func listSaved(ctx context.Context, store storeapi.Admin) (all []savedReference, err error) {
	all = []savedReference{} // so that JSON has an empty list, not null
	for after, hasMore := []byte(nil), true; hasMore; {
		var page []storeapi.Listed
		if page, hasMore, err = store.List(ctx, after); err != nil {
			return nil, err
		}
		for _, l := range page {
			all, after = append(all, readSaved(l)), l.Digest
		}
	}
	return all, nil
}

func readSaved(l storeapi.Listed) savedReference {
	r := l.Reference
	to := savedReference{
		ID: hex.EncodeToString(l.Digest), Kind: l.Kind, Object: r.Name(), Label: r.Terms.Label, Recipients: r.Terms.Recipients,
		Created: storeapi.Time(r.Created), Origin: hex.EncodeToString(r.Origin), Damaged: len(r.Object) == 0, Methods: r.Terms.MethodNames(), Holders: l.Holders,
	}
	if at := storeapi.Time(r.Terms.Expires); !at.IsZero() {
		to.Expires = &at
	}
	return to
}
