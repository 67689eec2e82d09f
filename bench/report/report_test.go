package report

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/bench/suite"
)

var rows = []suite.Row{
	{Bench: "calls", System: "vatwork", Transport: "tcp", Mode: "serial", Processes: 2, Micros: 30, Least: 29, Most: 31.5, P50: 28, P99: 90, Rate: 33333, Allocs: 24, CPU: 12, Ratios: map[string]float64{"raw": 2.4}},
	{Bench: "calls", System: "raw", Transport: "tcp", Mode: "serial", Processes: 2, Micros: 12.5, Ratios: map[string]float64{"vatwork": 0.4}},
	{Bench: "calls", System: "grpc", Transport: "tcp", Mode: "serial", Processes: 2, Error: "it broke\nat line 3"},
	{Bench: "actors", System: "vatwork-actors", Transport: "none", Mode: "idle", Case: "an object", Processes: 1, Bytes: 1234.4},
}

func TestText(t *testing.T) {
	var b strings.Builder
	if err := Text(&b, rows); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"calls: a call with 16 bytes", "tcp, serial, 2 processes  vatwork  30.0", "29.0–31.5", "2.40", "failed: it broke\n", "an object, idle", "1234 bytes"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %q in\n%s", want, b.String())
		}
	}
}

func TestHandoffLeadsWithAnswer(t *testing.T) {
	var b strings.Builder
	err := Text(&b, []suite.Row{
		{Bench: "handoff", Case: "handoff", System: "vatwork", Transport: "tcp", Mode: "x64", Micros: 50, Rate: 20000},
		{Bench: "handoff", Case: "handoff", System: "vatwork", Transport: "tls", Mode: "x64", Micros: 100, Rate: 10000, P50: 600, P99: 900},
	})
	if want := "10000 handoffs per second over TLS, 64 at a time: p50 600 µs, p99 900 µs\n"; err != nil || !strings.HasPrefix(b.String(), want) {
		t.Errorf("Text() = %v, and doesn't begin with %q:\n%s", err, want, &b)
	}
}

// TestTextColumns has a last cell below a row without ratios.
func TestTextColumns(t *testing.T) {
	var b strings.Builder
	if err := Text(&b, []suite.Row{rows[2], rows[1]}); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(b.String(), "\n")
	head, _, _ := strings.Cut(lines[1], "× vatwork")
	row, _, _ := strings.Cut(lines[3], "0.40")
	if len([]rune(head)) != len([]rune(row)) {
		t.Errorf("the ratio is not below its heading:\n%s", b.String())
	}
}

func TestMarkdown(t *testing.T) {
	page := "# Head\n" + beginMark + "\nold\n" + endMark + "\ntail\n"
	got, err := Markdown(page, rows, "a machine", "plots")
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(got, "old") || !strings.HasPrefix(got, "# Head\n") || !strings.HasSuffix(got, endMark+"\ntail\n") ||
		!strings.Contains(got, "Measured on a machine.") || !strings.Contains(got, "![calls](plots/calls.svg)") || strings.Contains(got, "scale.svg") {
		t.Errorf("%s", got)
	}
	if want := "| an object, idle | vatwork-actors | 1234 bytes |"; !strings.Contains(got, want) {
		t.Errorf("no %q in\n%s", want, got)
	}
	again, err := Markdown(got, rows, "a machine", "plots")
	if err != nil || again != got {
		t.Errorf("writing the same results again: %v\n%s", err, again)
	}
	if _, err := Markdown("no marks", rows, "", ""); err == nil {
		t.Error("Markdown accepts a page without marks")
	}
}

func TestPlots(t *testing.T) {
	folder := t.TempDir()
	if err := Plots(folder, rows); err != nil {
		t.Fatal(err)
	}
	svg, err := os.ReadFile(filepath.Join(folder, "calls.svg"))
	if err != nil || !bytes.Contains(svg, []byte("<svg")) || !bytes.Contains(svg, []byte("serial, 2 processes, vatwork")) {
		t.Errorf("%v: %.300s", err, svg)
	}
	if files, _ := os.ReadDir(folder); len(files) != 1 {
		t.Errorf("%d plots, want 1: rows with memory only have none", len(files))
	}
	if err := Plots(filepath.Join(folder, "none"), rows); err == nil {
		t.Error("Plots succeeds without a folder")
	}
}

// TestSavings expects one line for each case that both systems have measured, and the error of one that has failed.
func TestSavings(t *testing.T) {
	row := func(what, system string, us, bytes float64) suite.Row {
		return suite.Row{Bench: "savings", Case: what, System: system, Micros: us, Each: []float64{us}, CPU: us / 2, Traffic: bytes}
	}
	rows := []suite.Row{
		row("none", "vatwork", 200, 700), row("none", "vatwork-proxied", 100, 300), row("unpaired", "vatwork", 1, 1),
		row("many", "vatwork", 2000, 700), row("many", "vatwork-proxied", 4000, 2_630_000),
		{Bench: "savings", Case: "broken", System: "vatwork", Error: "it broke"},
	}
	page, err := Markdown(beginMark+endMark, rows, "", "")
	for _, want := range []string{
		"| none | 200 | 100 | 0.50 | 100 / 50 | 700 / 300 |", "| many | 2,000 | 4,000 | 2.00 | 1,000 / 2,000 | 700 / 2,630,000 |", "failed: it broke",
	} {
		if err != nil || !strings.Contains(page, want) || strings.Contains(page, "unpaired") {
			t.Errorf("%v: no %q in\n%s", err, want, page)
		}
	}
	folder := t.TempDir()
	if err := Plots(folder, rows); err != nil {
		t.Fatal(err)
	}
	if svg, err := os.ReadFile(filepath.Join(folder, "savings.svg")); err != nil || !bytes.Contains(svg, []byte(">0.50<")) {
		t.Errorf("%v: %.300s", err, svg)
	}
}

func TestTextShowsRestarts(t *testing.T) {
	var out strings.Builder
	err := Text(&out, []suite.Row{{Bench: "chain", System: "go-capnp", Micros: 500, Restarts: 2}})
	if want := "go-capnp (failed rounds: 2)  500"; err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("want %q in %s, error %v", want, &out, err)
	}
}
