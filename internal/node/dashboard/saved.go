package dashboard

import (
	"cmp"
	"encoding/hex"
	"errors"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vatwork/vatwork/internal/api/storeapi"
	"github.com/vatwork/vatwork/internal/node/dashboard/format"
)

// savedData has the node's saved references.
type savedData struct {
	HasStore bool
	All      []savedRow
	More     int
	Err      string

	labels labels
}

// A savedRow is a saved reference.
type savedRow struct {
	ID, Label, Kind  string
	actor            string   // storeapi.ActorName of the object
	For              []string // who may restore it; none for all
	Only             []string // methods; none for all
	Holders          []string
	Created, Expires time.Time
}

// maxSaved is how many references are read, and maxSavedRows how many are shown.
const (
	maxSaved     = 2000
	maxSavedRows = 50
)

// savedAge is how old the list of saved references on the page may be.
const savedAge = 5 * time.Second

// A savedList is the latest read of the store, which all windows share.
type savedList struct {
	mu   sync.Mutex // held while the store is read, so that others wait for it
	data savedData
	at   time.Time // zero if it must be read again
}

// readSaved returns the saved references, the latest first.
func (p *Page) readSaved() savedData {
	l := &p.savedList
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.at) >= savedAge {
		l.data, l.at = p.readStore(), time.Now()
	}
	return l.data
}

// saved returns the references with a text in their labels, kinds or ids, the latest first.
func (p *Page) saved(find string) savedData {
	d := p.readSaved()
	found := slices.DeleteFunc(slices.Clone(d.All), func(x savedRow) bool { return !matches(find, x.Label, x.Kind, x.ID) })
	d.All, d.More = first(found, maxSavedRows)
	return d
}

func (p *Page) readStore() (d savedData) {
	store := p.cfg.Saved()
	if !store.IsValid() {
		return d
	}
	defer store.Release()
	d.HasStore = true
	ctx, cancel := p.withTimeout() // The window that asks first may close before the others.
	defer cancel()
	for after, hasMore := []byte(nil), true; hasMore && len(d.All) < maxSaved; {
		references, more, err := store.List(ctx, after)
		if err != nil {
			d.Err = format.Cut(err.Error())
			break
		}
		for _, l := range references {
			d.All, after = append(d.All, p.savedRow(l)), l.Digest
		}
		hasMore = more && len(references) > 0
	}
	slices.SortFunc(d.All, func(a, b savedRow) int { return cmp.Or(b.Created.Compare(a.Created), cmp.Compare(a.ID, b.ID)) })
	d.labels = labelsOf(d.All)
	return d
}

// labels has the labels of this vat's saved objects, by storeapi.ActorName.
type labels map[string]string

// labelsOf gives each object the label of its oldest labeled reference. all has the latest references first.
func labelsOf(all []savedRow) labels {
	of, isTaken := labels{}, map[string]bool{}
	for _, x := range slices.Backward(all) {
		if x.Label == "" || of[x.actor] != "" {
			continue
		}
		of[x.actor] = x.Label
		if isTaken[x.Label] {
			of[x.actor] += " (" + x.actor + ")"
		}
		isTaken[x.Label] = true
	}
	return of
}

// labels reads the store, or returns a recent result. It must not be called in a turn of the vat.
func (p *Page) labels() labels { return p.readSaved().labels }

// of returns the label of an object, or "". object is its name in Vat.Tree.
func (l labels) of(object string) string {
	actor := strings.TrimPrefix(object, "object/")
	return l[actor[:max(0, strings.LastIndexByte(actor, '.'))]]
}

func (p *Page) savedRow(l storeapi.Listed) savedRow {
	r := l.Reference
	return savedRow{
		ID: hex.EncodeToString(l.Digest), Label: r.Terms.Label, Kind: l.Kind, actor: storeapi.ActorName(l.Kind, string(r.Object)),
		For: calledAll(p, r.Terms.Recipients), Only: r.Terms.MethodNames(), Holders: calledAll(p, l.Holders),
		Created: storeapi.Time(r.Created), Expires: storeapi.Time(r.Terms.Expires),
	}
}

// revoke ends a saved reference.
func (p *Page) revoke(w http.ResponseWriter, r *http.Request) {
	store, id := p.cfg.Saved(), r.PostFormValue("id")
	defer store.Release()
	found, err := false, errors.New("this node has no store of saved references")
	if store.IsValid() {
		found, err = store.Revoke(r.Context(), id)
	}
	switch {
	case err != nil:
		p.cfg.Logger.Warn("saved reference not revoked", "err", err)
		p.notify(w, r, http.StatusInternalServerError, "The reference is not revoked: "+err.Error(), "/vat#saved")
	case !found:
		p.notify(w, r, http.StatusNotFound, referenceIsGone, "/vat#saved")
	default:
		p.cfg.Logger.Info("saved reference revoked on the web page", "id", id[:min(len(id), 8)])
		p.savedList.mu.Lock()
		p.savedList.at = time.Time{}
		p.savedList.mu.Unlock()
		p.notify(w, r, http.StatusOK, "The saved reference is revoked.", "/vat#saved")
	}
}
