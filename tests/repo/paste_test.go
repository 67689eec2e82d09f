//go:build unix

package repo

import (
	"archive/zip"
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// A fence is a fenced block of a document, with its language.
type fence struct {
	language, text string
	action, file   string // by a comment before the block: the reader has to "save as", "append to" or "apply to" a file
}

// A chapter is the text under a heading of the second level. Its blocks share a shell.
type chapter struct {
	heading string
	fences  []fence
}

var (
	fenceOrHeading = regexp.MustCompile("(?ms)^## ([^\n]+)$|(?:^<!-- (save as|append to|apply to): ([^ ]+) -->\n)?(?:^<!-- [^\n]+ -->\n)?^```([a-z]*)\n(.*?)^```$")
	// varying matches output that differs between runs: nonces, times, and a tree's keys, serial numbers and queues.
	varying = regexp.MustCompile(`[0-9a-f]{4}…|\d{4}-\d\d-\d\d \d\d:\d\d:\d\d|session/[0-9a-f]{8}|/\d+\.\d+ |\d+ bytes queued`)
)

// allTests is the one command that is left out: ./check new_machine runs it.
const allTests = "\ngo test ./...\n"

// chapters splits a document. Chapters without commands are left out.
func chapters(document string) []chapter {
	all := []chapter{{heading: "top"}}
	for _, m := range fenceOrHeading.FindAllStringSubmatch(document, -1) {
		if m[1] != "" {
			all = append(all, chapter{heading: m[1]})
			continue
		}
		last := &all[len(all)-1]
		last.fences = append(last.fences, fence{action: m[2], file: m[3], language: m[4], text: m[5]})
	}
	var found []chapter
	for _, c := range all {
		if c.script() != "" {
			found = append(found, c)
		}
	}
	return found
}

// script returns what a reader of c pastes into a shell, or "" if c has no commands.
func (c chapter) script() string {
	var b strings.Builder
	commands := false
	for _, f := range c.fences {
		switch {
		case f.action == "save as":
			fmt.Fprintf(&b, "cat >%s <<'END OF FILE'\n%sEND OF FILE\n", f.file, f.text)
		case f.action == "append to":
			fmt.Fprintf(&b, "cat >>%s <<'END OF FILE'\n\n%sEND OF FILE\n", f.file, f.text)
		case f.action == "apply to":
			fmt.Fprintf(&b, "replace_in %s %s %s\n", f.file, sideOf(f.text, '-'), sideOf(f.text, '+'))
		case f.language == "sh":
			commands = true
			b.WriteString(strings.ReplaceAll(f.text, allTests, "\n"))
		}
	}
	if !commands {
		return ""
	}
	return b.String()
}

// sideOf returns the old or the new text of a diff, quoted for the shell.
func sideOf(diff string, sign byte) string {
	text := ""
	for line := range strings.Lines(diff) {
		if line[0] == sign || line[0] == ' ' {
			text += line[1:]
		}
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// shown returns the lines that c shows as output: text, or a diagram, in the block behind the commands.
func (c chapter) shown() []string {
	var lines []string
	for i, f := range c.fences {
		if i > 0 && (f.language == "text" || f.language == "mermaid") && c.fences[i-1].language == "sh" {
			lines = append(lines, strings.Split(strings.TrimSuffix(f.text, "\n"), "\n")...)
		}
	}
	return lines
}

// missing returns the first of the lines in shown that printed does not have, or not in that order. The line "..." stands
// for any number of lines.
func missing(shown []string, printed string) string {
	lines := strings.Split(varying.ReplaceAllString(printed, "…"), "\n")
	for _, want := range shown {
		if want == "..." || strings.TrimSpace(want) == "" {
			continue
		}
		want = varying.ReplaceAllString(want, "…")
		for len(lines) > 0 && strings.TrimRight(lines[0], " ") != want {
			lines = lines[1:]
		}
		if len(lines) == 0 {
			return want
		}
		lines = lines[1:]
	}
	return ""
}

var paste = flag.Bool("paste", false, "run the commands of the README and of docs, which takes minutes")

// TestCommands pastes the commands of the README and of the pages in docs into a shell. Commands of the README start on a machine
// that has only Go, and commands of docs start in a clone. A module proxy and this checkout stand in for the published module.
// Commands that need more, or run for long, are in blocks of the language console, which are left out.
func TestCommands(t *testing.T) {
	if !*paste {
		t.Skip("takes minutes: ./check docs runs it")
	}
	root := repository(t)
	home, err := os.MkdirTemp("", "docs") // a short path, for sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(home) })
	env := append(published(t, root), "HOME="+home, "XDG_CONFIG_HOME="+home+"/.config", "GOBIN="+home+"/go/bin")
	clone := filepath.Join(home, path.Base(module))
	t.Run("README.md", func(t *testing.T) {
		all := chapters(read(t, root, "README.md"))
		pasteAll(t, all[:1], home, env) // The quick start makes the clone.
		pasteAll(t, all[1:], clone, env)
	})
	t.Run("vatgen init", func(t *testing.T) { followInit(t, read(t, root, "README.md"), clone, env) })
	t.Run("vatgen init -actor", func(t *testing.T) { followActorInit(t, clone, env) })
	t.Run("vatgen init without a clone", func(t *testing.T) { initPublished(t, home, unoptimized(env)) })
	for _, page := range documents(t) {
		name, isInDocs := strings.CutPrefix(page, "docs/")
		if !isInDocs {
			continue
		}
		t.Run(name, func(t *testing.T) {
			all := chapters(read(t, root, "docs/"+name))
			if len(all) == 0 {
				t.Skip("has no commands")
			}
			// The clone always has the same path, because Go would recompile everything for another path.
			cleanClone(t, clone, env)
			if document := read(t, root, page); strings.Contains(document, "./cmd/vatgen init") {
				pasteAll(t, all, clone, inWorkspace(clone, env))
			} else if strings.Contains(document, "go get "+module) {
				pasteAll(t, all, clone, unoptimized(env))
			} else {
				pasteAll(t, all, clone, env)
			}
		})
	}
}

// cleanClone clones the repository, or undoes all changes to its clone.
func cleanClone(t *testing.T, clone string, env []string) {
	t.Helper()
	mustPaste(t, filepath.Dir(clone), fmt.Sprintf("[ -d %[1]s ] || git clone -q https://%s\ncd %[1]s\ngit checkout -q .\ngit clean -fdxq\n", clone, module), env)
}

// inWorkspace lets a program from "vatgen init" join the clone's workspace. With -trimpath, Go would otherwise compile Vatwork
// again, as a dependency.
func inWorkspace(clone string, env []string) []string {
	return append(slices.Clip(env), "GOWORK="+filepath.Join(clone, "go.work"))
}

// unoptimized shortens the build of the published module, which shares no compiled packages with the clone.
func unoptimized(env []string) []string {
	env = slices.Clone(env)
	for i, setting := range env {
		if strings.HasPrefix(setting, "GOFLAGS=") {
			env[i] += " '-gcflags=" + module + "/...=-N -l -dwarf=false'"
		}
	}
	return env
}

// mustPaste is pasteInto for commands that must succeed.
func mustPaste(t *testing.T, folder, script string, env []string) string {
	t.Helper()
	printed, err := pasteInto(t, folder, script, env)
	if err != nil {
		t.Fatalf("the commands fail: %v\n%s", err, printed)
	}
	return printed
}

// pasteAll pastes the commands of each chapter of a document, and compares what they print with what the document shows.
func pasteAll(t *testing.T, all []chapter, folder string, env []string) {
	for _, c := range all {
		t.Run(c.heading, func(t *testing.T) {
			printed := mustPaste(t, folder, c.script(), env)
			if line := missing(c.shown(), printed); line != "" {
				t.Errorf("the document shows this line, and the commands do not print it, or not in that order:\n%s\nThey print:\n%s", line, printed)
			}
		})
	}
}

// prelude comes before all commands. "go tool" ignores the build flags in GOFLAGS, so in CI it would compile everything again.
const prelude = `set -eE -o pipefail; trap 'echo "this command failed: $BASH_COMMAND"' ERR
go() { if [[ $1 = tool ]]; then command go run "$(command go list tool | grep "/$2$")" "${@:3}"; else command go "$@"; fi; }
replace_in() { local text=$(<"$1")$'\n'; [[ $text = *"$2"* ]] && printf %s "${text/"$2"/"$3"}" >"$1"; }
`

// pasteInto runs script in folder, as bash reads it from a terminal: line by line. The first command that fails ends it. Processes
// that the commands leave behind are killed.
func pasteInto(t *testing.T, folder, script string, env []string) (string, error) {
	t.Helper()
	scratch := t.TempDir()
	output, err := os.Create(filepath.Join(scratch, "output")) // a file: nodes that go on would keep a pipe open
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	cmd := exec.Command("bash")
	cmd.Dir, cmd.Env = folder, env
	cmd.Stdin = strings.NewReader(prelude + script)
	cmd.Stdout, cmd.Stderr = output, output
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	err = cmd.Wait()
	_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // fails if nothing was left
	return read(t, scratch, "output"), err
}

// published returns an environment in which go get and git clone find this checkout at the address of the module.
func published(t *testing.T, root string) []string {
	t.Helper()
	version := fmt.Sprintf("v0.0.%d", os.Getpid())
	run := func(name string, args ...string) string {
		cmd := exec.Command(name, args...)
		cmd.Dir = root
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("%s %s: %v", name, strings.Join(args, " "), err)
		}
		return strings.TrimSpace(string(out))
	}
	proxy := filepath.Join(t.TempDir(), "proxy")
	versions := filepath.Join(proxy, module, "@v")
	if err := os.MkdirAll(versions, 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string][]byte{
		"list":            []byte(version + "\n"),
		version + ".info": []byte(`{"Version":"` + version + `"}`),
		version + ".mod":  []byte(read(t, root, "go.mod")),
		version + ".zip":  moduleZip(t, root, module+"@"+version+"/", strings.Split(run("git", "ls-files"), "\n")),
	} {
		if err := os.WriteFile(filepath.Join(versions, name), text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	goEnv := func(name string) string { return run("go", "env", name) }
	cache := goEnv("GOMODCACHE")
	t.Cleanup(func() { // go get has put the module there
		versions, _ := filepath.Glob(filepath.Join(cache, "cache/download", module, "@v", version+"*")) // the pattern is right
		for _, name := range append(versions, filepath.Join(cache, module+"@"+version)) {
			if err := os.RemoveAll(name); err != nil {
				t.Error(err)
			}
		}
	})
	return append(os.Environ(),
		"GOPROXY=file://"+proxy+","+goEnv("GOPROXY"), "GONOSUMDB="+module, "GOWORK=",
		"GOCACHE="+goEnv("GOCACHE"), "GOMODCACHE="+cache, "GOFLAGS="+goEnv("GOFLAGS")+" -modcacherw",
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url."+root+".insteadOf", "GIT_CONFIG_VALUE_0=https://"+module)
}

// moduleZip packs files like a module proxy: modules below the root are left out.
func moduleZip(t *testing.T, root, prefix string, files []string) []byte {
	t.Helper()
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, name := range files {
		if strings.HasPrefix(name, "bench/") {
			continue
		}
		f, err := w.Create(prefix + name)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := f.Write([]byte(read(t, root, name))); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}
