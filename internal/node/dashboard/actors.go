package dashboard

import (
	"cmp"
	"errors"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/node/dashboard/format"
	"github.com/vatwork/vatwork/vat"
)

// actorsData is the data of the page with the running calls and the supervision tree.
type actorsData struct {
	At        string // the id of the subtree, or a part of ids or published names; "" for the whole vat
	Width     int    // children that are shown of each actor
	Calls     []*callRow
	MoreCalls int
	Tree      treeRow
	IsUnknown bool // no actor matches At
	Published publishedNames
}

// A treeRow is an actor, with what the template of its line needs of the page.
type treeRow struct {
	vat.Node
	Page *actorsData
}

// Rows returns the children of the actor.
func (r treeRow) Rows() (rows []treeRow) {
	for _, n := range r.Children {
		rows = append(rows, treeRow{n, r.Page})
	}
	return rows
}

// schemaFile matches the file at the beginning of a method's name.
var schemaFile = regexp.MustCompile(`[^\s:]+\.capnp:`)

// withoutFiles shortens the names of methods in a text.
func withoutFiles(text string) string { return schemaFile.ReplaceAllString(text, "") }

// isActor reports whether a vat.RunningCall.Actor is an id, and not the Go type of a plain object.
func isActor(name string) bool { return strings.HasPrefix(name, "object/") }

const (
	maxCalls    = 5000 // that are read; each takes a turn of the vat
	maxCallRows = 25
	treeWidth   = 25
	maxWidth    = 1600
)

func (p *Page) actorsView(r *http.Request) any {
	d := &actorsData{At: strings.TrimSpace(r.FormValue("at")), Published: p.latest().published().actors}
	calls, unread := p.vat.RunningCalls(func(m capnp.Method) bool { return !p.cfg.IsOwn(m) }, maxCalls)
	d.Calls, d.MoreCalls = groupCalls(calls)
	d.MoreCalls += unread
	width, _ := strconv.Atoi(r.FormValue("width"))
	d.Width = min(max(width, treeWidth), maxWidth)
	tree, err := p.vat.Subtree(d.At, d.Width)
	if err != nil {
		tree = p.searchActors(d)
	}
	// Sessions come last, or a crowd's would push the program's actors off the screen.
	slices.SortStableFunc(tree.Children, func(a, b vat.Node) int { return btoi(a.Kind == "session") - btoi(b.Kind == "session") })
	d.Tree, d.IsUnknown = treeRow{tree, d}, err != nil && len(tree.Children) == 0
	return d
}

// searchActors returns the vat with the actors that have d.At in their ids or published names, in any case.
func (p *Page) searchActors(d *actorsData) vat.Node {
	var ids []string
	for o := range p.vat.Objects() {
		if matches(d.At, o.Name, d.Published[o.Name]) {
			ids = append(ids, o.Name)
		}
	}
	slices.Sort(ids)
	root := vat.Node{Kind: "vat", Name: "vat", State: "open"}
	ids, root.More = first(ids, d.Width)
	for _, id := range ids {
		if n, err := p.vat.Subtree(id, max(1, d.Width/len(ids))); err == nil && n.ID == id {
			n.Name = id
			root.Children = append(root.Children, n)
		}
	}
	return root
}

// MoreAddress returns the address of a view with more of the actor's children, or "" if there is no wider one.
func (r treeRow) MoreAddress() string {
	if r.Page.Width >= maxWidth {
		return ""
	}
	return "actors?" + url.Values{"at": {cmp.Or(r.ID, r.Page.At)}, "width": {strconv.Itoa(4 * r.Page.Width)}}.Encode()
}

// act cancels a call, or restarts or stops an actor.
func (p *Page) act(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := p.withTimeout()
	defer cancel()
	action, id := r.PathValue("action"), r.PostFormValue("id")
	var err error
	switch action {
	case "cancel":
		err = p.vat.Cancel(id)
	case "restart":
		err = p.vat.RestartActor(ctx, id)
	case "stop":
		err = p.vat.StopActor(ctx, id)
	default:
		http.NotFound(w, r)
		return
	}
	back := "/actors?" + url.Values{"at": {r.PostFormValue("at")}}.Encode()
	switch {
	case errors.Is(err, vat.ErrUnknownID):
		p.notify(w, r, http.StatusNotFound, "Nothing was done: "+format.Cut(id)+" has already ended.", "/actors")
	case err != nil && ctx.Err() == nil: // Otherwise it goes on, and the tree shows what it waits for.
		p.notify(w, r, http.StatusConflict, err.Error(), back)
	default:
		p.cfg.Logger.Info("action on the web page", "action", action, "id", id)
		redirect(w, r, back)
	}
}
