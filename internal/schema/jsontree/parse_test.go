package jsontree

import (
	"errors"
	"strings"
	"testing"
)

// TestDepth parses arrays in each other, up to the limit and beyond it.
func TestDepth(t *testing.T) {
	for _, depth := range []int{1, 256, 10_000} { // Package jsontext takes 10,000 itself.
		for _, n := range []int{depth, depth + 1} {
			text := strings.Repeat("[", n) + strings.Repeat("]", n)
			_, err := Parse([]byte(text), depth)
			if isTooDeep := errors.Is(err, ErrDepth(depth)); isTooDeep != (n > depth) || err != nil && !isTooDeep {
				t.Errorf("Parse() of %d arrays with the limit %d = %.100v", n, depth, err)
			}
		}
	}
}
