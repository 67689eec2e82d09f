package bytesize

import (
	"math"
	"strconv"
	"strings"
)

var units = []struct {
	name  string
	bytes int
}{{"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}}

// Format returns n in the largest unit that divides it.
func Format(n int) string {
	for _, u := range units {
		if n > 0 && n%u.bytes == 0 {
			return strconv.Itoa(n/u.bytes) + u.name
		}
	}
	return strconv.Itoa(n)
}

// Parse reads a whole number, which may be followed by KiB, MiB or GiB. It rejects negative numbers, and those that overflow.
func Parse(text string) (n int, ok bool) {
	number, unit := text, 1
	for _, u := range units {
		if before, found := strings.CutSuffix(text, u.name); found {
			number, unit = strings.TrimSpace(before), u.bytes
		}
	}
	n, err := strconv.Atoi(number)
	if err != nil || n < 0 || n > math.MaxInt/unit {
		return 0, false
	}
	return n * unit, true
}
