//go:build unix

package postgres

import (
	"strings"
	"testing"
	"time"
)

// TestInlineText puts texts with special characters into statements. They keep their value with any settings, and can use an index.
func TestInlineText(t *testing.T) {
	pool := inSchema(t, "inline", "enable_seqscan=off")
	takeThree(t, New(pool, Options{Takeover: time.Hour}))
	pool.SetMaxOpenConns(1)
	for _, setting := range []string{"on", "off"} {
		run(t, pool, `SET standard_conforming_strings = `+setting)
		for _, text := range []string{"plain", "o'brien", `a\b`, `\'; --`, `é\x27'0`, `\`} {
			var got, plan string
			if err := pool.QueryRow(`SELECT ` + literal(text)).Scan(&got); err != nil || got != text {
				t.Errorf("%q arrives as %q, %v", text, got, err)
			}
			err := pool.QueryRow(`EXPLAIN (FORMAT JSON) SELECT value FROM vatwork_entries WHERE store = ` + literal(text)).Scan(&plan)
			if err != nil || !strings.Contains(plan, `"Index Cond": "(store =`) {
				t.Errorf("%v: the plan for %q is %s", err, text, plan)
			}
		}
	}
}
