package programs

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// playerFiles are compiled with the other commit, so they may use only the API that the compared releases have.
var playerFiles = []string{
	"programs.capnp", "plan_test.go", "world_test.go", "jobs_test.go", "features_test.go", "habits_test.go", "visitor_test.go",
}

// A build plays plans with one version of Vatwork. Its results are cached, since a release's are needed again and again.
type build struct {
	name    string
	dir     string                 // in the user's cache directory
	program func() (string, error) // builds it when it is first needed
	first   int                    // the number of its first run, so that a build compared with itself has other runs
}

var runs, cpuTime atomic.Int64 // of this process's children

func digest(parts ...[]byte) string {
	return fmt.Sprintf("%.8x", sha256.Sum256(bytes.Join(parts, []byte{0})))
}

func read(t *testing.T, name string) []byte {
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

// cacheDir returns a directory in the cache, and removes those that haven't been used for a week.
func cacheDir(t *testing.T, name string) string {
	root, err := os.UserCacheDir()
	if err != nil {
		root = t.TempDir()
	}
	root = filepath.Join(root, "vatwork", "programs")
	dir := filepath.Join(root, name)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(dir, time.Now(), time.Now()); err != nil {
		t.Fatal(err)
	}
	entries, _ := os.ReadDir(root)
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > 7*24*time.Hour {
			_ = os.RemoveAll(filepath.Join(root, e.Name()))
		}
	}
	return dir
}

// newBuild returns the build of a commit, or of this tree for "".
func newBuild(t *testing.T, revision string) build {
	if revision == "" {
		self, err := os.Executable()
		if err != nil {
			t.Fatal(err)
		}
		return build{name: "this tree", dir: cacheDir(t, digest(read(t, self))), program: func() (string, error) { return self, nil }}
	}
	out, err := exec.Command("git", "rev-parse", "--verify", revision+"^{commit}").Output()
	if err != nil {
		t.Fatalf("git doesn't know the commit %s: %v", revision, err)
	}
	commit := strings.TrimSpace(string(out))
	key := [][]byte{[]byte(runtime.Version())}
	for _, name := range playerFiles {
		key = append(key, read(t, name))
	}
	dir := cacheDir(t, commit+"-"+digest(key...))
	program := filepath.Join(dir, "player.exe")
	return build{name: revision, dir: dir, program: sync.OnceValues(func() (string, error) {
		if _, err := os.Stat(program); err == nil {
			return program, nil
		}
		return program, compile(commit, program)
	})}
}

// compile builds playerFiles in a copy of a commit, with that commit's code generator.
func compile(commit, program string) error {
	tree, err := os.MkdirTemp(filepath.Dir(program), "tree")
	if err != nil {
		return err
	}
	defer os.RemoveAll(tree)
	dir := filepath.Join(tree, "tests", "player")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	for _, name := range playerFiles {
		text, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			return err
		}
	}
	for _, args := range [][]string{
		{"git", "-C", "../..", "archive", "-o", filepath.Join(tree, "tree.tar"), commit},
		{"tar", "-C", tree, "-xf", filepath.Join(tree, "tree.tar")},
		{"go", "-C", dir, "run", "../../cmd/vatgen", "programs.capnp"},
		{"go", "-C", dir, "test", "-c", "-vet=off", "-o", "player.exe"},
	} {
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Env = append(cmd.Environ(), "GOWORK=off")
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", cmd, err, out)
		}
	}
	return os.Rename(filepath.Join(dir, "player.exe"), program)
}

// run returns the result of a plan's nth run. Runs differ, because Go's scheduler isn't seeded.
func (b build) run(p plan, n int) (r result, err error) {
	input, err := json.Marshal(p)
	if err != nil {
		return r, err
	}
	cached := filepath.Join(b.dir, fmt.Sprintf("%d-%s-%d.json", p.Seed, digest(input), b.first+n))
	if text, err := os.ReadFile(cached); err == nil && json.Unmarshal(text, &r) == nil {
		return r, nil
	}
	program, err := b.program()
	if err != nil {
		return r, err
	}
	scratch, err := os.MkdirTemp("", "programs")
	if err != nil {
		return r, err
	}
	defer os.RemoveAll(scratch)
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Minute)
	defer cancel()
	output := filepath.Join(scratch, "result.json")
	child := exec.CommandContext(ctx, program, "-test.run=^TestPlay$", "-test.v", "-play", output)
	child.Stdin = bytes.NewReader(input)
	child.Env = append(child.Environ(), "TMPDIR="+scratch, "GOMAXPROCS=1", "GOGC=400")
	log, err := child.CombinedOutput()
	if err != nil {
		return r, fmt.Errorf("the simulation failed on %s: %w\n%s", b.name, err, log[max(0, len(log)-8000):])
	}
	runs.Add(1)
	cpuTime.Add(int64(child.ProcessState.UserTime() + child.ProcessState.SystemTime()))
	text, err := os.ReadFile(output)
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal(text, &r); err != nil {
		return r, err
	}
	return r, os.WriteFile(cached, text, 0o600)
}
