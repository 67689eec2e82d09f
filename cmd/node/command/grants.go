package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/ref"
)

// listGrants is "vatnode saved list" for a durable object.
func (x *inspector) listGrants(ctx context.Context) error {
	all := []savedReference{} // so that JSON has an empty list, not null
	var after []byte
	err := x.atOwner(ctx, func(host storeapi.Host, _ ref.Ref) error {
		for {
			page, next, err := host.ListGrants(ctx, x.kind, x.key, after)
			if err != nil {
				return err
			}
			for _, g := range page {
				r := savedWith(g.Terms, g.Created, g.Holders)
				r.ID, r.Origin, r.Damaged = quoteIfUnclear(string(g.ID)), quoteIfUnclear(string(g.Origin)), g.IsDamaged
				r.Kind, r.Object = x.kind+"/"+x.key, storeapi.ObjectName(storeapi.KeyID(x.kind, x.key))
				all = append(all, r)
			}
			if after = next; len(next) == 0 {
				return nil
			}
		}
	})
	if err != nil {
		return err
	}
	if len(all) == 0 && x.isAbsent(ctx) {
		fmt.Fprintf(x.log, "vatnode: %q has no stored state: check the key\n", x.kind+"/"+x.key)
	}
	return printTable(x.query, all, "ID\tDERIVED FROM\t"+termsHeading, func(r savedReference) []string {
		return append([]string{r.ID, cmp.Or(r.Origin, "-")}, r.termCells()...)
	})
}

// revokeGrant is "vatnode saved revoke" for what listGrants shows under an id.
func (x *inspector) revokeGrant(ctx context.Context, id string) error {
	x.announceStore(ctx)
	found := false
	err := x.atOwner(ctx, func(host storeapi.Host, _ ref.Ref) error {
		isFound, err := host.RevokeGrant(ctx, x.kind, x.key, []byte(id))
		if unquoted, notQuoted := strconv.Unquote(id); err == nil && !isFound && notQuoted == nil {
			isFound, err = host.RevokeGrant(ctx, x.kind, x.key, []byte(unquoted))
		}
		found = found || isFound || err != nil // An attempt that fails may have revoked it.
		return err
	})
	return x.confirmRevoked(orMissing(found, err, &notFound{fmt.Sprintf("%q has no grant %q", x.kind+"/"+x.key, id)}))
}

// revokeGrantLink is "vatnode saved revoke" for the link of a grant.
func (q *query) revokeGrantLink(ctx context.Context, link string) error {
	if err := saved.CheckURI(link); err != nil {
		return err
	}
	q.announceStore(ctx)
	c, refusal := saved.Restore[ref.Ref](ctx, q, link)
	c.Release()
	err := vat.Retry(ctx, func() error { return saved.RevokeLink(ctx, q, link) })
	return q.confirmRevoked(orMissing(!errors.Is(refusal, saved.Gone), err, &notFound{"the grant was already revoked, or has expired"}))
}

// confirmRevoked reports a revocation unless it has failed with err, and returns err.
func (q *query) confirmRevoked(err error) error {
	if err == nil {
		fmt.Fprintln(q.log, "vatnode: revoked the link, and all that were derived from it")
	}
	return err
}
