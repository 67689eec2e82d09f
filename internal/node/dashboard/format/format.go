package format

import (
	"crypto/sha256"
	"fmt"
	"html/template"
	"strconv"
	"strings"
	"time"
)

// Functions has the functions of templates.
var Functions = template.FuncMap{
	"ago": ago, "roughly": roughly, "took": took, "since": since, "rate": rate, "key": key, "count": count, "fit": Fit, "list": list, "cut": Cut,
	"quoted": Quoted,
}

// maxText is the length to which texts of others are cut, such as errors.
const maxText = 300

// Cut shortens a text, and replaces what is not UTF-8.
func Cut(text string) string {
	text = strings.ToValidUTF8(text, "?")
	runes := 0
	for i := range text {
		if runes == maxText {
			return text[:i] + "…"
		}
		runes++
	}
	return text
}

// Quoted shortens a name that may have any bytes. If a browser would hide or reorder some of them, it is quoted as in Go.
func Quoted(name []byte) string {
	text := string(name)
	if q := strconv.Quote(text); q[1:len(q)-1] != text || strings.TrimSpace(text) != text {
		text = q
	}
	return Cut(text)
}

// key returns the id of an element, so that htmx finds the element again.
func key(parts ...any) string {
	return fmt.Sprintf("k%.8x", sha256.Sum256(fmt.Appendf(nil, "%q", parts)))
}

// Fit shortens a name to some characters. It keeps the end, where the names of a service's members differ.
func Fit(fits int, name string) string {
	r := []rune(name)
	if len(r) <= fits {
		return name
	}
	end := (fits - 1) / 3
	return string(r[:fits-1-end]) + "…" + string(r[len(r)-end:])
}

// ago returns how long ago t was.
func ago(t time.Time) string { return roughly(time.Since(t)) }

// roughly formats a duration in one unit.
func roughly(d time.Duration) string {
	switch {
	case d < time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", int(d.Hours()))
	}
	return fmt.Sprintf("%d days", int(d.Hours()/24))
}

// took formats a duration with two or three digits.
func took(d time.Duration) string {
	if d < time.Microsecond {
		return fmt.Sprintf("%d ns", d)
	}
	x, units := float64(d)/1000, []string{"µs", "ms", "s"}
	for x >= 1000 && len(units) > 1 {
		x, units = x/1000, units[1:]
	}
	if x < 100 {
		return fmt.Sprintf("%.1f %s", x, units[0])
	}
	return fmt.Sprintf("%.0f %s", x, units[0])
}

// since formats the time from one step to another.
func since(from, to time.Time) string {
	if !to.After(from) {
		return "0"
	}
	if d := to.Sub(from); d >= time.Second { // Later messages follow the delay closely, so milliseconds matter.
		return fmt.Sprintf("+%.3f s", d.Seconds())
	}
	return "+" + took(to.Sub(from))
}

// rate formats a number of events a second.
func rate(x float64) string {
	switch {
	case x < 0.5:
		return "–"
	case x < 10_000:
		return fmt.Sprintf("%.0f", x)
	}
	return fmt.Sprintf("%.0fk", x/1000)
}

// count writes a number with a narrow space between thousands.
func count(n any) string {
	s := fmt.Sprint(n)
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "\u202f" + s[i:]
	}
	return s
}

// list joins names, if any, and counts the last ones if there are more than 6.
func list(names []string) string {
	if n := len(names); n > 6 {
		return fmt.Sprintf("%s and %d others", strings.Join(names[:5], ", "), n-5)
	} else if n > 1 {
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	}
	return strings.Join(names, "")
}
