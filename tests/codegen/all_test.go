package codegen

import (
	"math"
	"slices"
	"testing"

	"capnproto.org/go/capnp/v3/schemas"

	"github.com/vatwork/vatwork/internal/base/schema/types"
	. "github.com/vatwork/vatwork/internal/testutil/all"
)

const mallID = 0xc3bf1d115449de4c // the id of interface Mall

func TestMinusZero(t *testing.T) {
	if !math.Signbit(MinusZero) || !math.Signbit(float64(MinusZeros[0])) || math.Signbit(float64(MinusZeros[1])) {
		t.Errorf("got %v and %v, want -0 and [-0 0]", MinusZero, MinusZeros)
	}
}

// TestSchema finds the methods for vatnode call, including the methods of other packages.
func TestSchema(t *testing.T) {
	registry := &schemas.Registry{}
	RegisterSchema(registry)
	nodes := types.Nodes{Fetch: registry.Find}
	methods, err := nodes.Methods(types.Unbranded([]uint64{mallID}))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, m := range methods {
		names = append(names, m.InterfaceName+"."+m.MethodName)
	}
	if len(names) != 15 || !slices.Contains(names, "Mall.close") || !slices.Contains(names, "Store.get") {
		t.Errorf("the schema has %q", names)
	}
}
