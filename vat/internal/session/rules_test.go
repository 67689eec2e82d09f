package session

import (
	"flag"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/mutant"
)

var breakRules = flag.Bool("rules", false, "break each rule of order, and expect random runs to fail")

// rules are lines that keep calls in order or release entries, each with a replacement that breaks
// it. world is the kind of world that shows the damage soonest.
var rules = []struct {
	name, file, line, broken string
	world                    string
}{
	{"new calls wait for a Disembargo", "../graph/switch.go", "(here Passage) {\n", "(here Passage) {\nr.used = false\n", "hold"},
	{"new calls wait for the embargo of an Accept", "recipient.go", "	if embargo {\n", "	if false {\n", "hold"},
	{"the next reference counts as used", "../graph/switch.go", "ok && r.used {", "ok && false {", "hold"},
	{"new calls wait for a probe", "../graph/switch.go", "SwitchToAnswer(next Destination) {\n", "SwitchToAnswer(next Destination) {\nr.used = false\n", "hold"},
	{"a promise leads where its Resolve says", "resolve.go", "e.leadTo(session.sendResolve(e))", "session.sendResolve(e).Release()", "hold"},
	{"an answer leads where its Return says", "answer.go", "entry.leadTo(described[i].Hold())", "", "hold"},
	{"a resolved promise is not sent again", "resolve.go", "	e.forgetKey()", "	//", "hold"},
	{"no early return before that of an Accept", "kept.go", "answersAccept && !on.returned {\n",
		"answersAccept && !on.returned {\na.early = early\na.decideEarly(s.vat.NewPromise(nil))\n", "hold"},
	{"a Return names no capability of an open question", "capability.go", "at.q != nil && (binds || ", "at.q != nil && (", "hold"},
	{"two paths to one capability count as used together", "return.go", "if part.ref.IsUsed() {", "if false {", "hold"},
	{"a call is canceled with its last capability", "../graph/reference.go", "		r.owner.Unused()\n", "", "methods"},
	{"a forgotten call begins", "response.go", "r.mustBegin && r.forget()", "false", "hold"},
	{"a marker that nobody needs is given up", "../graph/reference.go", "		r.activeEmbargo.giveUp()\n", "", "methods"},
	{"results that went past are retrieved", "kept.go", "!ok || result.q == nil || result.q.bypassFor", "true || !ok || result.q.bypassFor", "hold"},
}

// TestRulesMatter breaks one rule at a time. Random runs that do not notice prove nothing.
func TestRulesMatter(t *testing.T) {
	for _, tt := range rules {
		t.Run(tt.name, func(t *testing.T) {
			if mutant.Check(t, tt.file, tt.line); !*breakRules { // The rest takes a minute.
				return
			}
			t.Parallel()
			test := mutant.Break(t, tt.file, tt.line, tt.broken)
			began := time.Now()
			out, err := exec.Command(test, "-test.run", "^TestRandom$/"+tt.world, "-runs", "50000", "-stop", "1").CombinedOutput()
			if err == nil {
				t.Errorf("random runs do not notice it in %v", time.Since(began))
				return
			}
			_, line, found := strings.Cut(string(out), ": run ")
			if !found {
				t.Fatalf("%v: %s", err, out)
			}
			line, _, _ = strings.Cut(line, "\n")
			t.Logf("after %v: run %s", time.Since(began).Round(time.Millisecond), line)
		})
	}
}
