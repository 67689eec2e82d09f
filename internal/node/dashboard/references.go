package dashboard

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/vatwork/vatwork/internal/node/dashboard/format"
	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat/kernel"
)

// referencesData is the data of the references page.
type referencesData struct {
	Search, Selected string
	Picture          picture
	Held             []held // of the selected object, or all
	MoreHeld         int
	HasMore          bool     // there are more references than maxReferences
	Silent           []string // members that share nothing
	Unasked          int      // members
}

// HasGrants reports whether the table needs a column for grants.
func (d referencesData) HasGrants() bool {
	return slices.ContainsFunc(d.Held, func(h held) bool { return h.Grant != "" })
}

// A reference is an object, or several of one vat, that another vat can call.
type reference struct {
	insightapi.Reference
	Host transport.VatID
}

// A held is a reference with the names of its vats.
type held struct {
	Holder, Host, Object string
	By                   string // who handed it over; "" if nobody did
	Grant                string // "" if it leads through none
	Times                uint32
	isNamed              bool
}

// A picture has the holders on the left, and their objects on the right, each at a height.
type picture struct {
	Height      int
	Left, Right map[string]int
	Lines       []curve
	More        int // objects that are left out
}

// A curve leads from a holder to its object.
type curve struct {
	held
	From, To int // the heights
}

// How many references are read, and how many are shown.
const (
	maxReferences = 20_000
	maxHeldRows   = 100
	maxBoxes      = 12
)

func (p *Page) referencesView(r *http.Request) any {
	d := referencesData{Search: strings.TrimSpace(r.FormValue("find")), Selected: r.FormValue("of"), Unasked: p.unasked()}
	p.viewers.search(d.Search)
	isWanted := func(x held) bool { return matches(d.Search, x.Holder, x.Object, x.Grant) }
	latest := p.latest()
	called, answers := p.objectLabels(latest), latest.answers
	all, hasMore := p.ownReferences(func(x reference) bool {
		return !(x.Holder == string(p.cfg.ID) && answers[x.Host].references != nil) && isWanted(p.held(x, called)) // Their hosts know more about these references.
	})
	d.HasMore = hasMore
	for id, t := range answers {
		if t.latest == answerSilent {
			d.Silent = append(d.Silent, p.called(id))
		}
		all, d.HasMore = append(all, t.references...), d.HasMore || t.hasMore
	}
	slices.Sort(d.Silent)
	for _, x := range all {
		if h := p.held(x, called); isWanted(h) {
			d.Held = append(d.Held, h)
		}
	}
	slices.SortFunc(d.Held, func(a, b held) int {
		// Named objects come first, or a crowd's callbacks would fill the table.
		return cmp.Or(btoi(b.isNamed)-btoi(a.isNamed), cmp.Compare(a.Object, b.Object), cmp.Compare(a.Grant, b.Grant),
			cmp.Compare(a.Holder, b.Holder), cmp.Compare(a.By, b.By))
	})
	d.Picture = newPicture(d.Held, d.Selected)
	if d.Selected != "" {
		d.Held = slices.DeleteFunc(d.Held, func(h held) bool { return h.Object != d.Selected })
	}
	d.Held, d.MoreHeld = first(d.Held, maxHeldRows)
	return d
}

// ownReferences returns the references that this vat knows by itself. Equal references are counted
// together.
func (p *Page) ownReferences(isWanted func(reference) bool) (all []reference, hasMore bool) {
	counts, total := map[reference]uint32{}, 0
	kernel.Of(p.vat).EachReference(func(x kernel.Reference) bool {
		if x.Method.InterfaceID != 0 && p.cfg.IsOwn(x.Method) {
			return true
		}
		if r := newReference(x); isWanted(r) {
			hasMore = total == maxReferences
			if !hasMore {
				counts[r]++
				total++
			}
		}
		return !hasMore
	})
	for r, n := range counts {
		r.Times = n
		all = append(all, r)
	}
	return all, hasMore
}

func newReference(x kernel.Reference) reference {
	if x.Object == "" && x.Method.InterfaceName != "" {
		x.Object = shortInterface(x.Method.InterfaceName)
	}
	if transport.VatID(x.Holder).IsTwoParty() {
		x.Holder = ""
	}
	r := insightapi.Reference{Holder: x.Holder, Introducer: x.Introducer, Object: x.Object, Grant: format.Quoted([]byte(x.Grant))}
	return reference{r, transport.VatID(x.Host)}
}

// held returns r as the page shows it.
func (p *Page) held(r reference, labelOf func(object string) string) held {
	h := held{Holder: p.called(transport.VatID(r.Holder)), Host: p.called(r.Host), Grant: r.Grant, Times: r.Times, isNamed: r.Object != ""}
	if r.Introducer != "" {
		h.By = p.called(transport.VatID(r.Introducer))
	}
	object := r.Object
	if r.Host == p.cfg.ID { // Other members do not know the labels.
		object = cmp.Or(labelOf(object), object)
	}
	h.Object = h.Host + ": " + object
	if object == "" {
		h.Object = "objects of " + h.Host
	}
	return h
}

// newPicture returns a picture of the most widely held objects, and the selected one. A grant's holders appear under its name.
func newPicture(all []held, selected string) picture {
	all = slices.Clone(all)
	holders, isNamed := map[string][]string{}, map[string]bool{}
	for i, h := range all {
		all[i].Holder = cmp.Or(h.Grant, h.Holder)
		holders[h.Object] = append(holders[h.Object], all[i].Holder)
		if h.isNamed {
			isNamed[h.Object] = true
		}
	}
	objects := slices.SortedFunc(maps.Keys(holders), func(a, b string) int {
		return cmp.Or(-cmp.Compare(btoi(a == selected), btoi(b == selected)), len(holders[b])-len(holders[a]), cmp.Compare(a, b))
	})
	if len(objects) > maxBoxes && len(isNamed) > 0 {
		objects = slices.DeleteFunc(objects, func(object string) bool { return !isNamed[object] && object != selected })
	}
	objects, _ = first(objects, maxBoxes)
	more := len(holders) - len(objects)
	slices.Sort(objects)
	var left []string
	for _, n := range []int{1, len(all)} { // Every object gets one holder before a crowd takes the other places.
		for _, object := range objects {
			some, _ := first(holders[object], n)
			for _, holder := range some {
				if len(left) < maxBoxes && !slices.Contains(left, holder) {
					left = append(left, holder)
				}
			}
		}
	}
	slices.Sort(left)
	p := picture{Height: 48 * max(len(left), len(objects), 1), Left: map[string]int{}, Right: map[string]int{}, More: more}
	for i, name := range left {
		p.Left[name] = p.Height * (2*i + 1) / (2 * len(left))
	}
	for i, name := range objects {
		p.Right[name] = p.Height * (2*i + 1) / (2 * len(objects))
	}
	isDrawn := map[held]bool{} // Thousands of guests can share a grant.
	for _, h := range all {
		h.Times = 0
		from, isLeft := p.Left[h.Holder]
		to, isRight := p.Right[h.Object]
		if isLeft && isRight && !isDrawn[h] {
			isDrawn[h] = true
			p.Lines = append(p.Lines, curve{h, from, to})
		}
	}
	return p
}

// Handoffs returns the URL of the handoffs that may have led to the reference.
func (h held) Handoffs() string {
	return "handoffs?" + url.Values{"recipient": {h.Holder}, "introducer": {h.By}, "host": {h.Host}}.Encode()
}
