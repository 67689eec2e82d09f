package handoffs

import (
	"slices"
	"strconv"
	"strings"
	"sync"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/core/builtin"
	"github.com/vatwork/vatwork/internal/node/dashboard/format"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/trace"
)

// Names supplies the names of vats, methods and objects. A Log uses it only in All, Tell and Hear, so names cost nothing while nobody looks.
type Names interface {
	// Vat returns the text that stands for a vat. Different vats get different texts.
	Vat(id string) string

	// Client returns the name that a client has given itself, or "" for a member or an unknown vat.
	Client(id string) string

	// Reported receives a result of another vat's Client. Both arguments are untrusted.
	Reported(id, name string)

	// Method adds the names to m, if its schema is known.
	Method(m capnp.Method) capnp.Method

	// Published returns the names under which this vat has published its objects.
	Published() map[kernel.ObjectID][]string
}

// nameObjects adds the published names of the objects that this vat has delivered to its own records.
func (x *Log) nameObjects(own []*record) {
	published := sync.OnceValue(x.names.Published)
	for _, r := range own {
		for i, h := range r.handoffs {
			var names []string
			for _, object := range h.objects {
				names = append(names, published()[object]...)
			}
			r.handoffs[i].Published = format.Cut(strings.Join(names, ", "))
		}
	}
}

// addNames adds what this vat knows to its own record, for a vat that may not know the same clients and schemas.
func (x *Log) addNames(r *record) {
	for i, h := range r.handoffs {
		r.handoffs[i].Clients = Vats{x.names.Client(h.Introducer), x.names.Client(h.Recipient), x.names.Client(h.Host)}
	}
	r.methods = methodNames{}
	for i := range r.events {
		l := &r.events[i].Line
		if key := methodKey(*l); x.nameMethod(l) {
			r.methods[key] = l.Method
		}
	}
}

// reportClients passes on the names of clients in another vat's record.
func (x *Log) reportClients(r *record) {
	for i, h := range r.handoffs {
		x.names.Reported(h.Introducer, h.Clients.Introducer)
		x.names.Reported(h.Recipient, h.Clients.Recipient)
		x.names.Reported(h.Host, h.Clients.Host)
		r.handoffs[i].Clients = Vats{}
	}
}

// nameMethod replaces the numbers of a call's interface and method by their names, and reports whether it could.
func (x *Log) nameMethod(l *trace.Line) bool {
	digits, isNumber := strings.CutPrefix(l.Interface, "0x")
	if !isNumber {
		return false
	}
	id, badID := strconv.ParseUint(digits, 16, 64)
	ordinal, badOrdinal := strconv.ParseUint(l.Method, 10, 16)
	if badID != nil || badOrdinal != nil {
		return false
	}
	m := x.names.Method(capnp.Method{InterfaceID: id, MethodID: uint16(ordinal)})
	if m.MethodName != "" {
		l.Interface, l.Method = m.InterfaceName, m.MethodName
	}
	return m.MethodName != ""
}

// named returns m with the names of vats and methods instead of their ids. told has the methods that other vats know.
func (x *Log) named(m trace.Line, told methodNames) trace.Line {
	names := func(ids []string) []string {
		ids = slices.Clone(ids)
		for i, id := range ids {
			ids[i] = x.names.Vat(id)
		}
		return ids
	}
	m.From, m.To, m.Recipient, m.Introducer, m.By = x.names.Vat(m.From), x.names.Vat(m.To), x.names.Vat(m.Recipient), x.names.Vat(m.Introducer), names(m.By)
	m.Caps = slices.Clone(m.Caps)
	for i, c := range m.Caps {
		m.Caps[i].Vat, m.Caps[i].Introducer, m.Caps[i].By = x.names.Vat(c.Vat), x.names.Vat(c.Introducer), names(c.By)
	}
	if name := told[methodKey(m)]; !x.nameMethod(&m) && name != "" {
		if kind, _ := builtin.Classify(m.Interface, m.Method); kind == builtin.Ordinary { // Others have labels.
			m.Interface, m.Method = "", name
		}
	}
	return m
}
