package collector

import (
	"strconv"
	"testing"
)

func TestPacer(t *testing.T) {
	const imports = 3 * alwaysHeld
	for name, tt := range map[string]struct{ peers, importsPerCycle, want int }{
		"no collections":       {1, imports, 3},
		"frequent collections": {1, alwaysHeld - 2*pollEvery, 0},
		"many peers":           {4, imports, 0},
	} {
		var p Pacer
		got := 0
		for i := range imports {
			if p.add(strconv.Itoa(i%tt.peers), func() uint64 { return uint64(i / tt.importsPerCycle) }) {
				got++
			}
		}
		if got != tt.want {
			t.Errorf("%s: %d collections were forced, want %d", name, got, tt.want)
		}
	}
}
