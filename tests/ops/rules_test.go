//go:build unix

package ops

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const docs = "../../docs"

func readRules(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(docs, "alerts.yaml"))
	check(t, err)
	return string(text)
}

func lookFor(t *testing.T, program string) string {
	t.Helper()
	path, err := exec.LookPath(program)
	if err != nil {
		t.Skipf("%s is not installed (Debian: prometheus)", program)
	}
	return path
}

var ruleFields = regexp.MustCompile(`(?s)^(\w+)\n.* for: \d+m\n.* severity: (?:warning|critical)\n.* runbook_url: \S+/docs/([\w.]+)#?(\S*)\n`)

// Each rule has a duration, a severity, a link to an existing section, and a fault in TestAlerts.
func TestRulesAreComplete(t *testing.T) {
	for _, rule := range strings.Split(readRules(t), "- alert: ")[1:] {
		fields := ruleFields.FindStringSubmatch(rule)
		if fields == nil {
			t.Errorf("a field is missing in %s", rule)
			continue
		}
		name, section := fields[1], fields[3]
		page, err := os.ReadFile(filepath.Join(docs, fields[2]))
		check(t, err)
		if !strings.Contains(strings.ReplaceAll(strings.ToLower(string(page)), " ", "-"), "#-"+section) {
			t.Errorf("%s: %s has no section %s", name, fields[2], section)
		}
		if faults[name] == nil {
			t.Errorf("%s has no fault", name)
		}
	}
}

// TestRuleDurations runs the rules with their real durations, on samples that are a minute apart.
func TestRuleDurations(t *testing.T) {
	promtool := lookFor(t, "promtool")
	const waits, shed = "vatwork_mailbox_wait_seconds", `vatwork_mailbox_wait_seconds_count{error_type="shed"}`
	const once = "0 0 1+0x30"
	text := "rule_files: [alerts.yaml]\ntests:\n"
	for _, c := range []struct {
		alert          string
		series         map[string]string
		fires, cleared int // minutes; 0 if it never fires
	}{
		{"VatworkMemberFailed", map[string]string{`vatwork_cluster_members{state="failed"}`: "0 1+0x8 0+0x20"}, 3, 10},
		{"VatworkMemberFailed", map[string]string{`vatwork_cluster_members{state="failed"}`: "0 1 0+0x20"}, 0, 0},
		{"VatworkCallsWaiting", map[string]string{"up": "1+0x30", "vatwork_waiting_calls": "1 1 stale 1 1 1 1 1 1 1 stale"}, 3, 13},
		{"VatworkCallsWaiting", map[string]string{"up": "1+0x30", "vatwork_waiting_calls": "_ _ 900 stale _ 900 stale _ 900 stale"}, 0, 0},
		{"VatworkDatabaseDown", map[string]string{"vatwork_objects_database_up": "1 0+0x8 1+0x20"}, 3, 10},
		{"VatworkMessageStuck", map[string]string{"vatwork_objects_outbox_oldest_seconds": "0+60x9 0+0x20"}, 7, 10},
		{"VatworkReminderStuck", map[string]string{ // Its shard moves.
			`vatwork_objects_reminders_overdue_seconds{instance="a"}`: "0+60x4 0+0x25",
			`vatwork_objects_reminders_overdue_seconds{instance="b"}`: "0+0x4 300+60x4 0+0x20",
		}, 7, 10},
		{"VatworkIndexIncomplete", map[string]string{"vatwork_objects_unindexed_slots": "256-10x19 0+0x10"}, 15, 20},
		{"VatworkFieldsDropped", map[string]string{"vatwork_objects_dropped_fields_total": once}, 3, 12},
		{"VatworkDeadLetters", map[string]string{"vatwork_dead_letters_total": once}, 3, 12},
		{"VatworkDeadlocks", map[string]string{"vatwork_deadlocks_total": once}, 3, 12},
		{"VatworkCallsRefused", map[string]string{"vatwork_call_refusals_total": once}, 3, 12},
		{"VatworkCallsRefused", map[string]string{"vatwork_call_refusals_total": "7 7 0+0x20"}, 0, 0}, // a restart
		{"VatworkCallsShed", map[string]string{shed: once}, 3, 12},
		{"VatworkCallsExpired", map[string]string{waits + `_count{error_type="timeout"}`: once, shed: "0+0x30"}, 3, 12},
		{"VatworkCallsExpired", map[string]string{waits + `_count{error_type="timeout"}`: once}, 0, 0}, // Vatwork's own method
		{"VatworkQueueBuilding", map[string]string{
			waits + `_bucket{le="1"}`: "0+0x30", waits + `_bucket{le="2.5"}`: "0+9x14 126+0x15", waits + `_bucket{le="+Inf"}`: "0+9x14 126+0x15", shed: "0+0x30",
		}, 11, 19},
	} {
		text += "- interval: 1m\n  input_series:\n"
		for series, values := range c.series {
			text += fmt.Sprintf("  - {series: '%s', values: '%s'}\n", series, values)
		}
		want := map[int]int{c.fires - 1: 0, c.fires: 1, c.cleared - 2: 1, c.cleared: 0} // Versions differ in where a window begins.
		if c.fires == 0 {
			want = map[int]int{3: 0, 4: 0, 6: 0, 9: 0}
		}
		text += "  promql_expr_test:\n"
		for minute, count := range want {
			text += fmt.Sprintf(`  - {expr: 'count(ALERTS{alertname="%s", alertstate="firing"}) or vector(0)', eval_time: %dm, exp_samples: [{value: %d}]}`+"\n",
				c.alert, minute, count)
		}
	}
	folder := t.TempDir()
	check(t, os.WriteFile(filepath.Join(folder, "alerts.yaml"), []byte(readRules(t)), 0o600))
	check(t, os.WriteFile(filepath.Join(folder, "test.yaml"), []byte(text), 0o600))
	if out, err := exec.Command(promtool, "test", "rules", filepath.Join(folder, "test.yaml")).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}
