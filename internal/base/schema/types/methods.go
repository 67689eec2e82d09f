package types

import (
	"fmt"
	"slices"

	"capnproto.org/go/capnp/v3"
	"capnproto.org/go/capnp/v3/std/capnp/schema"
	"capnproto.org/go/capnp/v3/std/capnp/stream"
)

// maxInterfaces is how many interfaces and superclasses an object can have.
const maxInterfaces = 1000

// A Method is a method with the types of its parameters and results.
type Method struct {
	capnp.Method
	Params, Results Branded
}

// IsStreaming reports whether the method ends in "-> stream".
func (m Method) IsStreaming() bool { return m.Results.ID == stream.StreamResult_TypeID }

// Methods returns the methods of interfaces, and of their superclasses. After an error, it returns the methods found so far.
func (s *Nodes) Methods(interfaces []Branded) (all []Method, err error) {
	defer Recover(&err)
	supers, failed := s.inherited(interfaces)
	for _, of := range supers {
		n := Must(s.FindKind(of.ID, schema.Node_Which_interface))
		for ordinal, m := range Each(n.Interface().Methods()) {
			all = append(all, Method{
				capnp.Method{InterfaceID: n.Id(), MethodID: uint16(ordinal), InterfaceName: Name(n), MethodName: Must(m.Name())},
				s.Use(m.ParamStructType(), Must(m.ParamBrand())).In(of.Brand), s.Use(m.ResultStructType(), Must(m.ResultBrand())).In(of.Brand),
			})
		}
	}
	return all, failed
}

// inherited returns interfaces, followed by their superclasses. An interface that occurs with several brands gets
// none: only one of them can be right, and the schema does not say which.
func (s *Nodes) inherited(interfaces []Branded) ([]Branded, error) {
	all, above, err := s.withSuperclasses(interfaces)
	if err != nil {
		return all, err
	}
	// Objects report superclasses without the brand that the extending interface gives them.
	lowest := slices.DeleteFunc(slices.Clone(interfaces), func(of Branded) bool { return above[of.ID] })
	if len(lowest) == len(interfaces) {
		return all, nil
	}
	all, _, err = s.withSuperclasses(lowest)
	return all, err
}

// withSuperclasses does the search for inherited. It also returns the ids of the superclasses.
func (s *Nodes) withSuperclasses(interfaces []Branded) (all []Branded, above map[uint64]bool, err error) {
	defer Recover(&err)
	all, above = slices.Clone(interfaces), map[uint64]bool{}
	for i := 0; i < len(all); i++ {
		if len(all) > maxInterfaces {
			return all, above, fmt.Errorf("the object has more than %d interfaces", maxInterfaces)
		}
		n := Must(s.FindKind(all[i].ID, schema.Node_Which_interface))
		for j, x := range Each(n.Interface().Superclasses()) {
			if j > maxInterfaces {
				break
			}
			super := s.Use(x.Id(), Must(x.Brand())).In(all[i].Brand)
			above[super.ID] = true
			known := slices.IndexFunc(all, func(known Branded) bool { return known.ID == super.ID })
			if known < 0 {
				all = append(all, super)
			} else if !all[known].Brand.Equal(super.Brand) {
				all[known].Brand = nil
			}
		}
	}
	return all, above, nil
}

// Unbranded returns types with unbound parameters.
func Unbranded(ids []uint64) []Branded {
	all := make([]Branded, len(ids))
	for i, id := range ids {
		all[i].ID = id
	}
	return all
}
