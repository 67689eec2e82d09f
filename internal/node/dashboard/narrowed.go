package dashboard

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/vatwork/vatwork/internal/node/dashboard/format"
	"github.com/vatwork/vatwork/vat/kernel"
)

// narrowedData has the references of vat.Narrow that the vat checks.
type narrowedData struct {
	All  []narrowedRow
	More int
}

type narrowedRow struct {
	ID, By, Object string
	Only, Holders  []string
	Since, Expires time.Time
}

// maxHolders is how many holders of a narrowed reference are shown.
const maxHolders = 64

// narrowedRows returns the narrowed references, oldest first.
func (p *Page) narrowedRows() (all []narrowedRow) {
	latest, objects := p.latest(), kernel.Of(p.vat).NarrowedObjects()
	labelOf := p.objectLabels(latest)
	for _, n := range p.vat.Narrowed() {
		holders, _ := first(n.Holders, maxHolders)
		row := narrowedRow{ID: n.ID, By: p.called(n.By), Holders: calledAll(p, holders), Since: n.Since, Expires: n.Expires}
		label := cmp.Or(labelOf(n.Object), strings.Join(latest.published().objects[objects[n.ID]], ", "))
		row.Object = cmp.Or(joinNames(format.Cut(label), withoutFiles(n.Object)), "an object of another vat")
		for _, name := range n.Methods {
			row.Only = append(row.Only, format.Cut(name))
		}
		all = append(all, row)
	}
	slices.SortStableFunc(all, func(a, b narrowedRow) int { return a.Since.Compare(b.Since) })
	return all
}

// narrowed returns the references with a text in the names of their objects, methods or vats.
func (p *Page) narrowed(find string) (d narrowedData) {
	d.All, d.More = first(slices.DeleteFunc(p.narrowedRows(), func(row narrowedRow) bool {
		return !matches(find, slices.Concat(row.Only, row.Holders, []string{row.By, row.Object})...)
	}), maxSavedRows)
	return d
}

const referenceIsGone = "Nothing was revoked. That reference has already ended."

// revokeNarrowed ends a narrowed reference.
func (p *Page) revokeNarrowed(w http.ResponseWriter, r *http.Request) {
	id, all := r.PostFormValue("id"), p.narrowedRows()
	i := slices.IndexFunc(all, func(row narrowedRow) bool { return row.ID == id })
	if i < 0 || !p.vat.RevokeNarrowed(id) {
		p.notify(w, r, http.StatusNotFound, referenceIsGone, "/vat#narrowed")
		return
	}
	p.cfg.Logger.Info("narrowed reference revoked on the web page", "object", all[i].Object)
	p.notify(w, r, http.StatusOK, "The narrowed reference to "+all[i].Object+" is revoked.", "/vat#narrowed")
}
