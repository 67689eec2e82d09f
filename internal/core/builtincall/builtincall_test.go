package builtincall

import (
	"fmt"
	"testing"

	"github.com/vatwork/vatwork/internal/base/vatnet"
	"github.com/vatwork/vatwork/internal/core/capability"
)

// This package can't import those that declare the IDs.
func TestClassifyKnowsTheIDs(t *testing.T) {
	for _, tt := range []struct {
		id      uint64
		ordinal uint16
		want    Kind
	}{
		{vatnet.NoOp_TypeID, 0, Marker},
		{vatnet.NoOp_TypeID, 1, Marker},
		{vatnet.NoOp_TypeID, 2, Housekeeping},
		{vatnet.NoOp_TypeID, 3, Routing},
		{capability.Barrier.InterfaceID, capability.Barrier.MethodID, Marker},
		{capability.Barrier.InterfaceID, 0, Ordinary},
		{0x1234, 1<<16 - 1, CycleTest},
		{capability.LeftID, 0, Housekeeping},
		{vatnet.Watched_TypeID, 0, Housekeeping},
		{vatnet.Serving_TypeID, capability.LimitMethod, Housekeeping},
		{vatnet.Described_TypeID, 0, Housekeeping},
		{vatnet.Deadlocks_TypeID, 0, Housekeeping},
		{vatnet.Batch_TypeID, 0, Ordinary},
	} {
		if got, _ := Classify(fmt.Sprintf("%#x", tt.id), fmt.Sprint(tt.ordinal)); got != tt.want {
			t.Errorf("Classify(%#x, %d) = %d, want %d", tt.id, tt.ordinal, got, tt.want)
		}
	}
}
