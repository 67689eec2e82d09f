package names

import (
	"maps"
	"slices"
	"time"

	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/api/knownstores"
	"github.com/vatwork/vatwork/internal/api/storeapi"
)

// This file keeps the node's knownstores.Table up to date, and exchanges it with other members.
//
// Complete news have an extra entry for each known store that their sender doesn't hold. Its state is Absent and its version 0, so
// it changes no record, even in a release that doesn't expect it. Its stamp is the time for which the store has been missing.

type storesSlot = knownstores.Slot // embedded under an unexported name

func (r *Registry) stores() *knownstores.Table { return knownstores.In(r.cfg.storesSlot) }

// noteStoreLocked is called when the record of a name has changed. The caller must hold mu.
func (r *Registry) noteStoreLocked(name string) {
	if storeapi.IsStore(name) {
		found, _ := r.table.find(name)
		r.stores().SetOpen(name, found.State == Live && found.Publisher == found.Holder)
	}
}

// withStores returns n as a member is told it, with the known stores if n is complete.
func (r *Registry) withStores(n news) directoryapi.News {
	says := n.told()
	if !n.complete {
		return says
	}
	for name, missing := range r.stores().ForMembers() {
		if !slices.ContainsFunc(n.records, func(held Record) bool { return held.Name == name }) {
			says.Entries = append(says.Entries, Record{Name: name, Stamp: uint64(missing)}.entry())
		}
	}
	return says
}

// hearStores merges the entries that withStores has added to a member's news.
func (r *Registry) hearStores(n news) {
	for _, told := range n.records {
		if told.State == Absent && told.Version == 0 && storeapi.IsStore(told.Name) {
			r.stores().Merge(told.Name, time.Duration(told.Stamp))
		}
	}
}

// listStores answers storeapi.KnownStoresCursor. The entries have only names.
func (r *Registry) listStores() (entries []directoryapi.Entry) {
	for _, name := range slices.Sorted(maps.Keys(r.stores().All())) {
		entries = append(entries, directoryapi.Entry{Name: name})
	}
	return entries
}
