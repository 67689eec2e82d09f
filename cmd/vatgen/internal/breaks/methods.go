package breaks

import (
	"fmt"
	"slices"

	"github.com/vatwork/vatwork/cmd/vatgen/internal/model"
	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// methods compares an interface.
func (c *comparison) methods(p pair) {
	for _, s := range p.was.Supers(p.older.Own()) {
		if !slices.ContainsFunc(p.is.Supers(p.newer.Own()), func(x types.Type) bool { return c.same(s, x) }) {
			c.breaks(p, p.newer.Title, "does not extend %s any more: calls between old and new programs fail", s)
		}
	}
	for _, s := range p.is.Supers(p.newer.Own()) {
		if !slices.ContainsFunc(p.was.Supers(p.older.Own()), func(x types.Type) bool { return c.same(x, s) }) {
			c.changes(p, p.newer.Title, "serve it", "extends %s, too", s)
		}
	}
	was, is := p.was.Methods(p.older.Own()), p.is.Methods(p.newer.Own())
	for i, m := range was {
		subject := p.newer.Title + "." + m.Schema
		at := slices.IndexFunc(is, func(x model.Method) bool { return x.Schema == m.Schema })
		switch {
		case i >= len(is) && at < 0:
			c.breaks(p, subject, "is gone: calls of old programs fail as unimplemented")
		case at >= 0 && at != i && (i >= len(is) || !isRetired(m.Schema, is[i].Schema)):
			c.misreads(p, subject, "is @%d, was @%d: old programs call another method", at, i)
		default:
			c.method(p, m, is[i])
		}
	}
	for _, m := range is[min(len(was), len(is)):] {
		if !slices.ContainsFunc(was, func(x model.Method) bool { return x.Schema == m.Schema }) {
			c.changes(p, p.newer.Title+"."+m.Schema, "serve "+p.newer.Title, "is new")
		}
	}
}

// method compares a method that both versions have.
func (c *comparison) method(p pair, was, is model.Method) {
	subject := p.newer.Title + "." + is.Schema
	if was.Name != is.Name {
		c.changes(p, subject, "call or serve it", "was called %s", was.Schema)
	}
	c.values(p, subject, "parameter", was.Params, is.Params)
	switch {
	case was.IsStream && is.IsStream:
	case was.IsStream:
		c.changes(p, subject, "call it", `does not end in "-> stream", and did`)
	case is.IsStream: // In messages, this is a method without results.
		c.changes(p, subject, "call it", `ends in "-> stream", and did not`)
		c.slots(p, valueList(subject, "result"), slotsOf(p.was, was.Results.Of), nil)
	default:
		c.values(p, subject, "result", was.Results, is.Results)
	}
}

// values compares the parameters or results of a method. A list may have become a struct, or the reverse, if messages stay the
// same.
func (c *comparison) values(p pair, method, noun string, was, is model.Values) {
	if was.IsNamed && is.IsNamed && c.same(was.Of, is.Of) {
		return // The struct is compared separately.
	}
	before, older, newer := len(c.findings), slotsOf(p.was, was.Of), slotsOf(p.is, is.Of)
	l := valueList(method, noun)
	c.slots(p, l, older, newer)
	isListed := !was.IsNamed && !is.IsNamed
	if !isListed && len(c.findings) == before {
		c.changes(p, method, "call or serve it", "has %s for its %ss, had %s", nameOf(is), noun, nameOf(was))
	}
	if slices.ContainsFunc(c.findings[before:], func(f Finding) bool { return f.Effect == Misread }) {
		return
	}
	for _, s := range newer {
		if s.Type.Kind == types.Void || slices.ContainsFunc(older, func(x slot) bool { return x.Number == s.Number }) {
			continue
		}
		if isListed {
			c.changes(p, l.name(s), "call or serve it", "is new")
		}
		if !was.IsNamed {
			c.unkept(p, l.name(s), "is new: an older program whose method passes its "+noun+"s on drops it, so upgrade those first")
		}
	}
}

func valueList(method, noun string) list {
	return list{func(s slot) string { return fmt.Sprintf("%s: %s %q", method, noun, s.Schema) }, true}
}

func nameOf(v model.Values) string {
	if v.IsNamed {
		return v.Of.String()
	}
	return "a list"
}
