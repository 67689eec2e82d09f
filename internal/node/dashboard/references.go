package dashboard

import (
	"cmp"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/vatwork/vatwork/internal/node/dashboard/insightapi"
	"github.com/vatwork/vatwork/transport"
	"github.com/vatwork/vatwork/vat"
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

// A reference is an object, or several of one vat, that another vat can call.
type reference struct {
	insightapi.Reference
	Host transport.VatID
}

// A held is a reference with the names of its vats.
type held struct {
	Holder, Host, Object string
	By                   string // who handed it over; "" if nobody did
	Times                uint32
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
	isWanted := func(x held) bool { return d.Search == "" || strings.Contains(x.Holder+"\x00"+x.Object, d.Search) }
	called := p.labels()
	answers := p.latest().answers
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
		return cmp.Or(cmp.Compare(a.Object, b.Object), cmp.Compare(a.Holder, b.Holder), cmp.Compare(a.By, b.By))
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
	found, hasMore := p.vat.References(func(x vat.Reference) bool {
		return (x.Method.InterfaceID == 0 || !p.cfg.IsOwn(x.Method)) && isWanted(newReference(x))
	}, maxReferences)
	counts := map[reference]uint32{}
	for _, x := range found {
		counts[newReference(x)]++
	}
	for r, n := range counts {
		r.Times = n
		all = append(all, r)
	}
	return all, hasMore
}

func newReference(x vat.Reference) reference {
	if x.Object == "" && x.Method.InterfaceName != "" {
		x.Object = shortInterface(x.Method.InterfaceName)
	}
	if x.Holder.IsTwoParty() {
		x.Holder = ""
	}
	return reference{insightapi.Reference{Holder: string(x.Holder), Introducer: string(x.Introducer), Object: x.Object}, x.Host}
}

// held returns r as the page shows it.
func (p *Page) held(r reference, l labels) held {
	h := held{Holder: p.called(transport.VatID(r.Holder)), Host: p.called(r.Host), Times: r.Times}
	if r.Introducer != "" {
		h.By = p.called(transport.VatID(r.Introducer))
	}
	object := r.Object
	if r.Host == p.cfg.ID { // Other members do not know the labels.
		object = cmp.Or(l.of(object), object)
	}
	h.Object = h.Host + ": " + object
	if object == "" {
		h.Object = "objects of " + h.Host
	}
	return h
}

// newPicture returns a picture of the most widely held objects, and the selected one.
func newPicture(all []held, selected string) picture {
	holders := map[string]int{}
	for _, h := range all {
		holders[h.Object]++
	}
	objects := slices.SortedFunc(maps.Keys(holders), func(a, b string) int {
		return cmp.Or(-cmp.Compare(btoi(a == selected), btoi(b == selected)), cmp.Compare(holders[b], holders[a]), cmp.Compare(a, b))
	})
	objects, more := first(objects, maxBoxes)
	slices.Sort(objects)
	var left []string
	for _, h := range all {
		if slices.Contains(objects, h.Object) && !slices.Contains(left, h.Holder) && len(left) < maxBoxes {
			left = append(left, h.Holder)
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
	for _, h := range all {
		from, isLeft := p.Left[h.Holder]
		to, isRight := p.Right[h.Object]
		if isLeft && isRight {
			p.Lines = append(p.Lines, curve{h, from, to})
		}
	}
	return p
}

// Handoffs returns the URL of the handoffs that may have led to the reference.
func (h held) Handoffs() string {
	return "/handoffs?" + url.Values{"recipient": {h.Holder}, "introducer": {h.By}, "host": {h.Host}}.Encode()
}
