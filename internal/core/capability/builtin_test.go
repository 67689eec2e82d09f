package capability

import "testing"

func TestBuiltinOfAgreesWithTable(t *testing.T) {
	for i := range Builtin(len(builtins)) {
		if got := BuiltinOf(i.ID()); got != i {
			t.Errorf("BuiltinOf(%#x) = %d, want %d", i.ID(), got, i)
		}
	}
}
