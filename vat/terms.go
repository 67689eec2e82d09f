package vat

import (
	"errors"
	"fmt"
	"math"
	"time"

	"capnproto.org/go/capnp/v3"

	"github.com/vatwork/vatwork/internal/capability"
	"github.com/vatwork/vatwork/transport/vatnet"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Term is a restriction on a narrowed reference.
type Term func(*terms)

type terms struct {
	methods   []capnp.Method // none: all
	until     time.Time      // zero: no end
	calls     uint64         // 0: any number
	perSecond uint32         // 0: any number
	err       error          // of a Term
}

// Only allows the methods of an interface, including inherited ones, or those among them that have the given names.
// generated is the interface's function for [Spawn]. Terms are additive:
//
//	vat.Only(robot.ViewMethods), vat.Only(robot.CameraMethods, "snapshot")
//
// Other calls fail as [Forbidden]. Without Only, all methods are allowed.
//
// Narrow fails for an empty list of names. Go can't tell a nil list from no names at all, so that allows all methods of
// the interface: start a computed list with []string{}.
func Only[S any](generated func([]ref.Method, S) []ref.Method, names ...string) Term {
	return func(t *terms) { t.methods = append(t.methods, capability.PickMethods(generated, names)...) }
}

// Expires revokes the reference at the given time. The zero time means never.
func Expires(at time.Time) Term { return func(t *terms) { t.until = at } }

// MaxCalls allows n calls in total across all holders. Later ones fail as [Forbidden].
func MaxCalls(n int) Term {
	return func(t *terms) { t.calls = uint64(t.positive("MaxCalls", n)) }
}

// MaxCallsPerSecond allows n calls per second across all holders, in bursts of up to n. Others fail as overloaded.
func MaxCallsPerSecond(n int) Term {
	return func(t *terms) { t.perSecond = uint32(t.positive("MaxCallsPerSecond", min(n, math.MaxInt32))) }
}

// positive returns n, the argument of a Term, and records an error if it is too small.
func (t *terms) positive(term string, n int) int {
	if n <= 0 {
		t.err = fmt.Errorf("%s(%d): want at least 1", term, n)
	}
	return n
}

// write encodes t. The end becomes a timeout, because the clock of the host may differ.
func (t terms) write(to vatnet.Narrowing_Terms) error {
	if !t.until.IsZero() {
		to.SetTimeout(uint64(max(time.Until(t.until), 1)))
	}
	to.SetCalls(t.calls)
	to.SetCallsPerSecond(t.perSecond)
	list, err := to.NewMethods(int32(len(t.methods)))
	for i := 0; i < len(t.methods) && err == nil; i++ {
		list.At(i).SetInterfaceId(t.methods[i].InterfaceID)
		list.At(i).SetOrdinal(t.methods[i].MethodID)
		err = list.At(i).SetName(t.methods[i].MethodName)
	}
	return err
}

// readTerms decodes the terms of a peer.
func readTerms(p vatnet.Narrowing_narrow_Params) (t terms, err error) {
	from, err := p.Terms()
	if err != nil {
		return t, err
	}
	if t.calls, t.perSecond = from.Calls(), from.CallsPerSecond(); from.Timeout() != 0 {
		t.until = time.Now().Add(time.Duration(min(from.Timeout(), math.MaxInt64)))
	}
	list, err := from.Methods()
	for i := 0; i < min(list.Len(), capability.MaxMethods+1) && err == nil; i++ {
		var name []byte
		name, err = list.At(i).NameBytes()
		name = name[:min(len(name), capability.MaxMethodNameBytes+1)]
		t.methods = append(t.methods, capnp.Method{InterfaceID: list.At(i).InterfaceId(), MethodID: list.At(i).Ordinal(), MethodName: string(name)})
	}
	return t, errors.Join(err, capability.CheckMethods(t.methods))
}
