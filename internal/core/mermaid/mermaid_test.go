package mermaid

import (
	"bytes"
	"encoding/json"
	"html"
	"math/rand/v2"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestDiagram(t *testing.T) {
	var got strings.Builder
	d := New(&got)
	d.Participant("alice")
	d.Participant("end")
	d.Participant("alice")
	d.Message("end", "web-x7k2p", "<b>50%</b>; #1")
	d.Message("alice", "bob", "call 1 a.capnp:A.b")
	const want = `sequenceDiagram
    participant alice
    participant vat_2 as end
    participant vat_3 as web-x7k2p
    vat_2->>vat_3: #60;b#62;50#37;#60;/b#62;#59; #35;1
    alice->>bob: call 1 a.capnp:A.b
`
	if got.String() != want {
		t.Errorf("got\n%swant\n%s", &got, want)
	}
}

var awkward = strings.Fields(`end End note loop alt else opt par and rect critical option break box activate deactivate autonumber participant
	actor create destroy title link links properties details over left of as x o off sequenceDiagram accTitle: accDescr{ constructor
	toString __proto__ vat_1 web-x7k2p 10.0.0.1:7946 [::1]:80 a->>b a--)b a,b +a -a (a) API(test-dev) a@{type:"queue"} <b>ann</b> one<br>two <br/>
	<script>alert(1)</script> %%{init:{"theme":"dark"}}%% %%{ %% AT&copy &amp; &#60; #60; #lt; # ; : wrap: nowrap: :WRAP: $$x^2$$ "a" 'a'
	**a** _a_ ~~a~~ [a](b) \n \ style style:#f00; classDef:#f00; fa:fa-user --- ﬂ°°60¶ß ünï 名前 🙂 ` + "`a` \"`a`\"")

// Mermaid itself draws each awkward text, and random mixtures of them, as a name and as a message.
func TestMermaidDrawsTextAsIs(t *testing.T) {
	texts, random := slices.Clone(awkward), rand.New(rand.NewPCG(1, 2))
	for range 100 {
		var text string
		for range 4 {
			text += awkward[random.IntN(len(awkward))] + []string{"", " "}[random.IntN(2)]
		}
		texts = append(texts, strings.TrimSpace(text))
	}
	var diagrams []string
	for _, text := range texts {
		var b strings.Builder
		d := New(&b)
		d.Participant(text)
		d.Message(text, "peer", text)
		d.Message("peer", text, "last")
		diagrams = append(diagrams, b.String())
	}
	label := regexp.MustCompile(`<text[^>]*>(.*?)</text>`)
	for i, svg := range render(t, diagrams) {
		var got []string
		for _, match := range label.FindAllStringSubmatch(svg, -1) {
			got = append(got, html.UnescapeString(match[1]))
		}
		want := []string{texts[i], texts[i], texts[i], "peer", "peer", "last"} // Participants are drawn at the top and the bottom.
		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Errorf("%s is drawn as %q: %.200s", diagrams[i], got, svg)
		}
	}
}

// render returns the SVG of each diagram, or the parser's error.
func render(t *testing.T, diagrams []string) (svgs []string) {
	const modules = "../../../web/client"
	if _, err := exec.LookPath("node"); err != nil {
		t.Skip("needs Node.js")
	}
	if _, err := os.Stat(modules + "/node_modules/mermaid"); err != nil {
		t.Skip(`needs packages of npm: run "npm ci" in web/client`)
	}
	cmd := exec.CommandContext(t.Context(), "node", "--input-type=module", "--eval", `
		import mermaid from "mermaid";
		import { json } from "node:stream/consumers";
		const svgs = [];
		for (const diagram of await json(process.stdin)) {
			svgs.push(await mermaid.render("id", diagram).then((result) => result.svg, String));
		}
		console.log(JSON.stringify(svgs));`)
	input, _ := json.Marshal(diagrams)
	var stderr strings.Builder
	cmd.Dir, cmd.Stdin, cmd.Stderr = modules, bytes.NewReader(input), &stderr
	output, err := cmd.Output()
	if err == nil {
		err = json.Unmarshal(output, &svgs)
	}
	if err != nil || len(svgs) != len(diagrams) {
		t.Fatalf("%d of %d diagrams: %v\n%s", len(svgs), len(diagrams), err, &stderr)
	}
	return svgs
}
