//go:build unix

package repo

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	initCommand    = regexp.MustCompile(`(?m)^go run \./cmd/vatgen init (\S+) && cd \S+$`)
	dropReplace    = regexp.MustCompile("go mod edit -dropreplace [^`]*")
	printedCommand = regexp.MustCompile(`(?m)^\t(go .*)$`)
)

// isComplete fails if a module's go.mod and go.sum lack something that its program, tests or tools need. It compiles nothing.
const isComplete = "GOWORK=off go list -deps -test . tool >/dev/null\n"

// followInit runs the README's "vatgen init" in a clone, and then does what that prints.
func followInit(t *testing.T, readme, clone string, env []string) {
	cleanClone(t, clone, env)
	env = inWorkspace(clone, env)
	command := initCommand.FindStringSubmatch(readme)
	if command == nil {
		t.Fatal("the README has no vatgen init")
	}
	printed := mustPaste(t, clone, command[0]+"\n"+isComplete, env)
	var steps []string
	for _, m := range printedCommand.FindAllStringSubmatch(printed, -1) {
		steps = append(steps, m[1])
	}
	if len(steps) < 3 {
		t.Fatalf("want commands to run, call and test the program:\n%s", printed)
	}
	run, call := steps[0], steps[1]
	if lines := strings.Split(readme, "\n"); !slices.Contains(lines, run) || !slices.Contains(lines, call) {
		t.Errorf("the README doesn't show %q and %q", run, call)
	}
	// With set -m, the node gets a process group, as in a terminal of its own. SIGINT to that group is Ctrl+C.
	once := fmt.Sprintf(`set -m; %s >node.log 2>&1 & node=$!; set +m
trap 'cat node.log; kill -9 -- -$node' EXIT
until grep -q 'node started' node.log; do kill -0 $node; sleep 0.1; done
%s
kill -INT -- -$node
while kill -0 -- -$node 2>/dev/null; do sleep 0.1; done
trap - EXIT
grep -o 'node stopping' node.log && rm node.log
`, run, call)
	printed = mustPaste(t, filepath.Join(clone, command[1]), once+once+strings.Join(steps[2:], "\n")+"\n", env)
	if line := missing([]string{`{"count": 1}`, "node stopping", `{"count": 2}`, "node stopping", "PASS"}, printed); line != "" {
		t.Errorf("the commands don't print %s, or not in that order:\n%s", line, printed)
	}
	commitProject(t, filepath.Join(clone, command[1]), read(t, clone, "docs/tutorial.md"), env)
}

// followActorInit runs "vatgen init -actor" in a clone, and then does what that prints.
func followActorInit(t *testing.T, clone string, env []string) {
	cleanClone(t, clone, env)
	env = inWorkspace(clone, env)
	printed := mustPaste(t, clone, "go run ./cmd/vatgen init -actor ../actor && cd ../actor\n"+isComplete, env)
	var script strings.Builder
	script.WriteString("echo .env >.gitignore\n")
	for _, m := range printedCommand.FindAllStringSubmatch(printed, -1) {
		if name, _ := strings.CutPrefix(m[1], "go run . "); name == "carol" || name == "bob" { // They get terminals of their own.
			fmt.Fprintf(&script, "%s 2>%s.log &\nuntil grep -qs 'name published' %[2]s.log; do kill -0 $!; sleep 0.1; done\n", m[1], name)
		} else {
			script.WriteString(m[1] + "\n")
		}
	}
	script.WriteString("ls data/carol/key.pem >/dev/null\ngit init -q\ngit add -A\ngit ls-files data | wc -l | xargs echo staged:\n")
	printed = mustPaste(t, filepath.Join(clone, "../actor"), script.String(), env)
	if line := missing([]string{"1 <nil>", "2 <nil>", "3 <nil>", "PASS", "staged: 0"}, printed); line != "" {
		t.Errorf("the commands don't print %s, or not in that order:\n%s", line, printed)
	}
}

// commitProject prepares a project for CI in both ways of the tutorial. The node's data must stay out of Git, even with a .gitignore
// that doesn't list it.
func commitProject(t *testing.T, project, tutorial string, env []string) {
	env = append(slices.Clip(env), "GOWORK=off")
	staged := mustPaste(t, project, "ls data/one/key.pem >/dev/null\necho .env >.gitignore\ngit init -q\ngit add -A\ngit ls-files\n", env)
	if strings.Contains(staged, "data/") {
		t.Errorf("Git has staged the node's data:\n%s", staged)
	}
	const moveClone = "sed -i.old 's|=> /|=> /missing/|' go.mod vendor/modules.txt\n"
	mustPaste(t, project, "go mod vendor\n"+moveClone+"go list -mod=vendor -deps . tool >/dev/null\nrm -r vendor\n", env)
	mustPaste(t, project, dropReplace.FindString(tutorial)+isComplete, env)
}

// initPublished runs the published vatgen in an empty module, which then has to require the same version.
func initPublished(t *testing.T, home string, env []string) {
	script := "mkdir published && cd published && go mod init example.org/a/b\ngo run " + module + "/cmd/vatgen@latest init\n" + isComplete
	mustPaste(t, home, script, env)
	goMod := read(t, home, "published/go.mod")
	if !regexp.MustCompile(module+` v0\.0\.[1-9]`).MatchString(goMod) || strings.Contains(goMod, "replace") {
		t.Errorf("go.mod doesn't use the published module:\n%s", goMod)
	}
}
