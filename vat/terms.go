package vat

import (
	"fmt"
	"math"
	"time"

	"github.com/vatwork/vatwork/internal/core/capability"
	"github.com/vatwork/vatwork/vat/internal/narrow"
	"github.com/vatwork/vatwork/vat/kernel"
	"github.com/vatwork/vatwork/vat/ref"
)

// A Term is a restriction on a narrowed reference.
type Term func(*terms)

type terms struct {
	allowed narrow.Terms
	err     error // of a Term
}

// Only allows the methods of an interface, including inherited ones, or those among them that have the given names.
// generated is the interface's function for [Spawn]. Terms are additive:
//
//	vat.Only(robot.ViewMethods), vat.Only(robot.CameraMethods, "snapshot")
//
// Other calls fail as [Forbidden]. Without Only, all methods are allowed.
//
// Each of names is a string or a slice of strings. Narrow fails if the lists are all empty or nil, so a missing permission never allows
// the whole interface.
func Only[S any, M ref.MethodKind](generated func([]M, S) []M, names ...any) Term {
	return func(t *terms) {
		t.allowed.Methods = append(t.allowed.Methods, capability.PickMethods(kernel.MethodsOf(generated, *new(S)), names)...)
	}
}

// Expires revokes the reference at the given time. The zero time means never. The expiry reaches other nodes only
// after a network delay, or when they detect a partition.
func Expires(at time.Time) Term { return func(t *terms) { t.allowed.Until = at } }

// MaxCalls allows n calls in total across all holders. Later ones fail as [Forbidden].
func MaxCalls(n int) Term {
	return func(t *terms) { t.allowed.Calls = uint64(t.positive("MaxCalls", n)) }
}

// MaxCallsPerSecond allows n calls per second across all holders, in bursts of up to n. Others fail as overloaded.
func MaxCallsPerSecond(n int) Term {
	return func(t *terms) { t.allowed.PerSecond = uint32(t.positive("MaxCallsPerSecond", min(n, math.MaxInt32))) }
}

// positive returns n, the argument of a Term, and records an error if it is too small.
func (t *terms) positive(term string, n int) int {
	if n <= 0 {
		t.err = fmt.Errorf("%s(%d): want at least 1", term, n)
	}
	return n
}
