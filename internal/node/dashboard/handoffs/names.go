package handoffs

import (
	"slices"
	"strconv"
	"strings"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/vat/trace"
)

// Names supplies the names of vats and methods. A Log uses it only in All, Tell and Hear, so names cost nothing while nobody looks.
type Names interface {
	// Vat returns the text that stands for a vat. Different vats get different texts.
	Vat(id string) string

	// Client returns the name that a client has given itself, or "" for a member or an unknown vat.
	Client(id string) string

	// Reported receives a result of another vat's Client. Both arguments are untrusted.
	Reported(id, name string)

	// Method adds the names to m, if its schema is known.
	Method(m capnp.Method) capnp.Method
}

// addNames adds what this vat knows to a copy of its record, for a vat that may not know the same clients and schemas.
func (x *Log) addNames(r *record) {
	r.Clients = Vats{x.names.Client(r.Introducer), x.names.Client(r.Recipient), x.names.Client(r.Host)}
	for i := range r.Events {
		x.nameMethod(&r.Events[i].Line)
	}
}

// reportClients passes on the names of clients in another vat's record.
func (x *Log) reportClients(r *record) {
	x.names.Reported(r.Introducer, r.Clients.Introducer)
	x.names.Reported(r.Recipient, r.Clients.Recipient)
	x.names.Reported(r.Host, r.Clients.Host)
	r.Clients = Vats{}
}

// nameMethod replaces the numbers of a call's interface and method by their names, if it can.
func (x *Log) nameMethod(l *trace.Line) {
	digits, isNumber := strings.CutPrefix(l.Interface, "0x")
	if !isNumber {
		return
	}
	id, badID := strconv.ParseUint(digits, 16, 64)
	ordinal, badOrdinal := strconv.ParseUint(l.Method, 10, 16)
	if badID != nil || badOrdinal != nil {
		return
	}
	if m := x.names.Method(capnp.Method{InterfaceID: id, MethodID: uint16(ordinal)}); m.MethodName != "" {
		l.Interface, l.Method = m.InterfaceName, m.MethodName
	}
}

// named returns m with the names of vats and methods instead of their ids.
func (x *Log) named(m trace.Line) trace.Line {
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
	x.nameMethod(&m)
	return m
}
