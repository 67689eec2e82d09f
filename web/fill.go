package web

import (
	"fmt"

	"github.com/vatwork/vatwork/internal/schema/jsontree"
)

// A filling is what replaces a use: a value, or else an object.
type filling struct {
	value  value
	object *export
}

// fill returns o.value, with the results and objects in place of the expressions that stand for them. After an error, it returns
// o.value unchanged. Unless o is a call, the value has a document of its own, which may not be parsed yet.
func (o *operation) fill() (value, error) {
	s := o.s
	if !s.hasRoom(len(o.value.Raw())) {
		return o.value, overloaded("Bytes", s.limits.Bytes)
	}
	switch {
	case len(o.uses) > 0:
		return o.substitute()
	case o.isCall():
		return o.value, s.budget.spend(len(o.value.Raw()))
	}
	// Other pages must not fail a short value: its error would be no smaller, and as a callback's answer it frees memory.
	memory := o.value.Memory()
	if err := o.allocate(memory); err != nil && (err != s.account.total.err || memory > shortResult) {
		return o.value, err
	}
	return value{In: o.value.Clone()}, nil
}

// substitute is fill for a value with uses. A few characters can stand for a long text, so it checks the size before it copies.
func (o *operation) substitute() (value, error) {
	s := o.s
	start, end := o.value.Source()
	size, refs := end-start, 0
	fillings := make([]filling, 0, 4)
	for _, u := range o.uses {
		f, err := s.fillingOf(u)
		if err != nil {
			return o.value, err
		}
		from, to := f.value.Source()
		size += to - from - (u.end - u.start)
		refs += len(f.value.Refs())
		if f.object != nil {
			refs++
		}
		fillings = append(fillings, f)
	}
	if !s.hasRoom(size) {
		return o.value, overloaded("Bytes", s.limits.Bytes)
	}
	size += refs * len(`["ref",10000000]`)
	if err := o.allocate(size + refs*refSize); err != nil {
		return o.value, err
	}

	d, text := &document{Text: make([]byte, 0, size), Refs: make([]jsontree.Ref, 0, refs)}, o.value.In.Text
	for i, u := range o.uses {
		d.Text = append(d.Text, text[start:u.start]...)
		start = u.end
		if f := fillings[i]; f.object != nil {
			d.AppendRef(f.object)
		} else {
			d.Append(f.value)
		}
	}
	d.Text = append(d.Text, text[start:end]...)
	if o.isCall() {
		if err := d.Load(maxDepth, o.allocate); err != nil {
			return o.value, err
		}
	} else if len(d.Text) > maxLevels && jsontree.Levels(d.Text) > maxLevels { // capnweb would close the connection.
		return o.value, fmt.Errorf("depth limit reached: the value has more than %d levels", maxLevels)
	}
	return value{In: d}, nil
}

// allocate is session.allocate for memory that o needs until it has run.
func (o *operation) allocate(bytes int) error {
	err := o.s.allocate(bytes)
	if err == nil {
		o.memory += bytes
	}
	return err
}

func (s *session) fillingOf(u use) (f filling, err error) {
	switch {
	case u.of.result == nil || !s.isDone(u.of):
		f.object, err = s.objectAt(u.of, u.path)
	case len(u.path) == 0: // Copying a whole value needs no parse tree.
		f.value, err = u.of.value, u.of.err
	default:
		f.value, err = u.of.valueAt(u.path)
	}
	return f, err
}

// share holds the objects in v for a result whose value v becomes, and returns v.
func (s *session) share(v value) value {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range v.Refs() {
		r.To.(*export).holdLocked()
	}
	return v
}
