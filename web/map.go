package web

import (
	"errors"
	"strconv"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/schema/jsontree"
)

const maxMapped = 262144 // values evaluated by one map(), including nested ones; beyond: it fails

// A mapper is a function that the page applies to a result: the method map of a promise. It is a list of expressions, of which the last one is
// what the function returns.
type mapper struct {
	scope        // without variables
	s            *session
	instructions value
	to           *export
	used         []*export // results and objects to drop at the end
}

// A scope has what the ids in a mapper's expressions stand for: 0 is the value, 1 the result of the first expression, and -1 the first
// captured object.
type scope struct {
	captures, variables []*export
	left                *atomic.Int64 // how much of maxMapped is left, here and in each map() inside
}

func (x *scope) find(id int) *export {
	if id < 0 && -id <= len(x.captures) {
		return x.captures[-id-1]
	}
	if id >= 0 && id < len(x.variables) {
		return x.variables[id]
	}
	return nil
}

// remap begins to evaluate ["remap", id, path, captures, instructions].
func (s *session) remap(v value, in *scope, to *export) error {
	if v.Len() != 5 || !v.Element(3).Is('[') || !v.Element(4).Is('[') || v.Element(4).Len() == 0 {
		return fault("a map has the wrong form")
	}
	m := &mapper{s: s, instructions: v.Element(4).Keep(), to: to}
	if in != nil {
		m.left = in.left
	} else {
		m.left = new(atomic.Int64)
		m.left.Store(maxMapped)
	}
	defer s.await(to.result, func() { s.drop(m.used...) })
	on, path, err := s.subject(v, in)
	if err != nil {
		return err
	}
	m.used = append(m.used, on)
	if err := m.capture(v.Element(3), in); err != nil {
		return err
	}
	size := v.Memory()
	switch {
	case len(m.captures) < v.Element(3).Len():
		err = errors.New("the function of map() can only use objects of the server")
	case on.result == nil:
		err = errors.New("map() needs the result of a call")
	default:
		err = s.reserve(size, to)
	}
	if err != nil {
		s.finish(to, value{}, err)
		return nil
	}
	to.isKnown = true
	s.await(on.result, func() {
		s.unreserve(size)
		v, err := on.valueAt(path)
		if err == nil {
			err = m.run(v)
		}
		if err != nil {
			s.finish(to, value{}, err)
		}
	})
	return nil
}

// capture finds the objects and results that the function uses from outside. It stops at an object of the page, which has no reference yet.
func (m *mapper) capture(list value, in *scope) error {
	v := list.First()
	for range list.Len() {
		if !v.IsExpression("import") {
			break
		}
		x, _, err := m.s.subject(v, in)
		if err != nil {
			return err
		}
		m.captures, m.used = append(m.captures, x), append(m.used, x)
		v = v.Next()
	}
	return nil
}

var errMap = errors.New("map() is too much work for the server: the function is too long, or the array")

// run applies m to v, or to the elements of v if that is an array.
func (m *mapper) run(v value) error {
	if v.IsNothing() {
		return m.s.evaluate(v, nil, m.to)
	}
	length := 1
	if v.IsArray() {
		length = v.First().Len()
	}
	if m.left.Add(-int64(length)*int64(m.instructions.Size())) < 0 {
		return errMap
	}
	if !v.IsArray() {
		return m.apply(v, m.to)
	}
	// The result is an array of results.
	text := []byte("[[")
	all := make([]*export, length)
	x := v.First().First()
	for i := range all {
		all[i] = newResult()
		m.used = append(m.used, all[i])
		if err := m.apply(x, all[i]); err != nil {
			return err
		}
		if i > 0 {
			text = append(text, ',')
		}
		text = append(strconv.AppendInt(append(text, `["pipeline",`...), int64(i), 10), ']')
		x = x.Next()
	}
	array, err := jsontree.Parse(append(text, "]]"...), maxDepth)
	if err != nil {
		return err
	}
	return m.s.evaluate(array, &scope{variables: all}, m.to)
}

// apply applies m to one value.
func (m *mapper) apply(v value, to *export) error {
	input := newResult()
	m.s.finish(input, m.s.share(v), nil)
	m.used = append(m.used, input)
	in := m.scope
	in.variables = []*export{input}
	x := m.instructions.First()
	for range m.instructions.Len() - 1 {
		next := newResult()
		m.used = append(m.used, next)
		if err := m.s.evaluate(x, &in, next); err != nil {
			return err
		}
		in.variables = append(in.variables, next)
		x = x.Next()
	}
	return m.s.evaluate(x, &in, to)
}
