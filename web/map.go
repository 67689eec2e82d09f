package web

import (
	"cmp"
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
	on           *export // the result that has the input
	instructions value
	to           *export
	used         []*export // results and objects to drop at the end
}

// A scope has what the ids in a mapper's expressions stand for: 0 is the value, 1 the result of the first expression, and -1 the first
// captured object.
type scope struct {
	captures, variables []*export
	left                *atomic.Int64 // how much of maxMapped is left, here and in each map() inside
	owner               *export       // of the expressions' document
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
	m := &mapper{s: s, instructions: v.Element(4), to: to}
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
	m.on, m.used = on, append(m.used, on)
	if err := m.capture(v.Element(3), in); err != nil {
		return err
	}
	size, memory := len(v.Raw()), resultSize+pathSize(path)+useSize*len(m.captures)
	switch {
	case len(m.captures) < v.Element(3).Len():
		err = errors.New("the function of map() can only use objects of the server")
	case on.result == nil:
		err = errors.New("map() needs the result of a call")
	default:
		err = m.reserve(size, memory, in)
	}
	if err != nil {
		s.finish(to, value{}, err)
		return nil
	}
	to.isKnown = true
	s.await(on.result, func() {
		s.unreserve(size)
		s.budget.free(memory)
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

// reserve counts m against the limits until its input is there, and keeps its function.
func (m *mapper) reserve(size, memory int, in *scope) (err error) {
	s := m.s
	if err := s.budget.spend(0); err != nil {
		return err
	}
	if m.owner, err = s.keep(&m.instructions, in); err != nil {
		return err
	}
	m.used = append(m.used, m.owner)
	if err := s.hold(memory); err != nil {
		return err
	}
	if err = s.reserve(size, m.to); err != nil {
		s.budget.free(memory)
	}
	return err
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

const maxShort = 16 << 10 // bytes of short results that are joined before the limits count them

// isPlain reports whether x has a value without objects.
func (s *session) isPlain(x *export) bool {
	return s.isDone(x) && x.err == nil && len(x.value.Refs()) == 0
}

// run applies m to v, or to the elements of v if that is an array.
func (m *mapper) run(v value) error {
	if v.IsNothing() {
		return m.s.evaluate(v, &m.scope, m.to)
	}
	length := 1
	if v.IsArray() {
		length = v.First().Len()
	}
	values := m.instructions.Size()
	if m.left.Add(-int64(length)*int64(values)) < 0 {
		return errMap
	}
	if err := m.s.budget.spend(length * (values*valueCredit + m.instructions.Len()*instructionCredit)); err != nil {
		return err
	}
	if !v.IsArray() {
		return m.apply(v, m.to)
	}
	return m.applyToAll(v)
}

// applyToAll applies m to the elements of the array v. Its result is an array of their results.
func (m *mapper) applyToAll(v value) error {
	var all []*export
	var short []byte // the values of consecutive short results, with commas, because a result takes far more memory than such a value
	add := func(x *export) { all, m.used = append(all, x), append(m.used, x) }
	flush := func() {
		if len(short) > 0 {
			x := newResult()
			m.s.finish(x, value{In: &document{Text: short[1:]}}, nil) // It is only copied, so it needn't be valid JSON.
			add(x)
			short = nil
		}
	}
	for x, end := v.First().First(), v.Next(); x.IsBefore(end); x = x.Next() {
		to := newResult()
		if err := m.apply(x, to); err != nil {
			m.s.drop(to)
			return err
		}
		if !m.s.isPlain(to) || to.size > resultSize {
			flush()
			add(to)
			continue
		}
		short = append(append(short, ','), to.value.In.Text...)
		m.s.drop(to)
		if len(short) > maxShort {
			flush()
		}
	}
	flush()
	text := []byte("[[")
	for i := range all {
		if i > 0 {
			text = append(text, ',')
		}
		text = append(strconv.AppendInt(append(text, `["pipeline",`...), int64(i), 10), ']')
	}
	array, err := jsontree.Parse(append(text, "]]"...), maxDepth)
	if err != nil {
		return err
	}
	if err := m.s.hold(array.In.Memory()); err != nil {
		return err
	}
	owner := newOwner(array.In, array.In.Memory())
	m.used = append(m.used, owner)
	return m.s.evaluate(array, &scope{variables: all, owner: owner}, m.to)
}

// apply applies m to one value.
func (m *mapper) apply(v value, to *export) error {
	input := m.s.part(m.on, v)
	in := m.scope
	in.variables = []*export{input}
	defer func() {
		m.s.drop(input)
		for _, x := range in.variables[1:] {
			if m.s.isPlain(x) {
				m.s.drop(x)
			} else { // Dropping it would cancel its call, or release its objects.
				m.s.await(m.to.result, func() { m.s.drop(x) })
			}
		}
	}()
	x := m.instructions.First()
	for left := m.instructions.Len(); ; left-- {
		// An expression that is refused still makes a result and copies its paths, so the map() has to end.
		if err := cmp.Or(m.s.hold(0), m.s.budget.spend(0)); err != nil {
			return err
		}
		if left == 1 {
			return m.s.evaluate(x, &in, to)
		}
		next := newResult()
		if err := m.s.evaluate(x, &in, next); err != nil {
			return err
		}
		in.variables = append(in.variables, next)
		x = x.Next()
	}
}
