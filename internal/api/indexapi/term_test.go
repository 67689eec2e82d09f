package indexapi

import "testing"

func TestConnects(t *testing.T) {
	own, other := StrideOf("job/due/1"), StrideOf("job/due/2")
	for _, first := range []string{"base/5/16390f;16385 7", "ATERMOFANEARLIERRELEASE"} {
		second := own.Next(first)
		for _, tt := range []struct {
			stride         Stride
			earlier, later string
			want           bool
		}{
			{0, first, first, true},
			{own, first, own.Next(second), true},
			{0, first, second, false},
			{own, second, first, false},
			{own, first, own.Next(other.Next(second)), false},
			{own, first, own.Next(Stride(1).Next(first)), false},
			{own, first, WithOriginOf(second, "restored 0"), false},
			{own, "", second, false},
		} {
			if got := tt.stride.Connects(tt.earlier, tt.later); got != tt.want {
				t.Errorf("Stride(%d).Connects(%q, %q) = %v", tt.stride, tt.earlier, tt.later, got)
			}
		}
	}
}
