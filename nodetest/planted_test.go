package nodetest_test

import (
	"fmt"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
	"github.com/vatwork/vatwork/internal/testutil/mutant"
)

// An edit replaces the only occurrence of a text in a file.
type edit struct{ file, old, new string }

// plantedBugs are mistakes that faults expose. symptom matches the message with which TestChaos reports them.
var plantedBugs = []struct {
	name, example, symptom string
	edits                  []edit
}{
	{"saving only in Shutdown", "tickets", `seat \d+: sold = true for both orders`, []edit{
		{"main.go", "return &show{r}, nil", "return openShow(node.Data()+`/seats.json`), nil"},
		{"show.go", `"slices"`, `"slices"; "encoding/json"; "os"`},
		{"show.go", "ticketapi.ShowRecipe }", `ticketapi.ShowRecipe; file string }
			func openShow(file string) *show {
				s := &show{file: file}
				data, _ := os.ReadFile(file)
				json.Unmarshal(data, &s.Seats)
				return s
			}
			func (s *show) Shutdown() {
				data, _ := json.Marshal(s.Seats)
				os.WriteFile(s.file, data, 0o600)
			}`},
	}},
	{"an order that ends with a crash", "tickets", `order \d+: paid = true, but sold = false`, []edit{
		{"order.go", "o.Step == ticketapi.StepSold || o.Step == ticketapi.StepRefused", "o.Step != ticketapi.StepNone"},
	}},
	{"a missing monitor", "game", `\w+ never wins`, []edit{
		{"lobby.go", "_, err = vat.Monitor(l.self, m, func(context.Context, error) { delete(l.matches, name) })", ""},
	}},
}

// TestPlantedBugs plants bugs in copies of the examples. Their simulations must find each one within 100 seeds, and again
// in 9 of 10 runs of that seed. The quick version only checks that the edits still apply.
func TestPlantedBugs(t *testing.T) {
	for _, bug := range plantedBugs {
		t.Run(bug.name, func(t *testing.T) {
			t.Chdir("../examples/" + bug.example)
			files := map[string]string{}
			for _, e := range bug.edits {
				if mutant.Check(t, e.file, e.old); files[e.file] == "" {
					files[e.file] = mutant.Read(t, e.file)
				}
				files[e.file] = strings.Replace(files[e.file], e.old, e.new, 1)
			}
			if !longtests.Enabled() {
				return
			}
			test, symptom := mutant.Build(t, files), regexp.MustCompile(bug.symptom)
			run := func(flag string) []byte {
				out, _ := exec.Command(test, "-test.run=^TestChaos$", flag).CombinedOutput() // The output shows the outcome.
				return out
			}
			out := run("-nodetest.runs=100")
			seed := regexp.MustCompile(`-nodetest.seed=\d+`).Find(out)
			if seed == nil || !symptom.Match(out) {
				t.Fatalf("100 seeds don't fail with %q:\n%s", symptom, out)
			}
			repeats := 0
			for range 10 {
				if symptom.Match(run(string(seed))) {
					repeats++
				}
			}
			result := fmt.Sprintf("%s fails with %q, and again in %d of 10 runs", seed, symptom.Find(out), repeats)
			if repeats < 9 {
				t.Fatalf("%s, want at least 9", result)
			}
			t.Log(result)
		})
	}
}
