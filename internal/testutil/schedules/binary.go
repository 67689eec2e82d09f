package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// A schedule holds the options of the patched runtime. Zero values of until and trace mean never.
type schedule struct {
	seed, until, trace uint64
	stall              time.Duration
	hasNoMargin        bool // lets real timers fire around a bubble, to show that this defeats replay
}

func (s schedule) variable() string {
	v := fmt.Sprintf("SCHEDULE=seed=%d,stall=%d,trace=%d", s.seed, s.stall.Nanoseconds(), s.trace)
	if s.until > 0 {
		v += fmt.Sprint(",until=", s.until)
	}
	if s.hasNoMargin {
		v += ",margin=0"
	}
	return v
}

// A binary is a package's tests, built with the patches.
type binary struct {
	path    string
	dir     string // of the package
	flags   []string
	timeout time.Duration
}

// A result is the outcome of one run. A process that crashes has no figures.
type result struct {
	output             string
	ok                 bool
	cpu                time.Duration
	simulations, steps uint64
	hash               string // of all steps, with their goroutines and virtual times
}

// isRealTime reports whether the test has ended without starting a bubble.
func (r result) isRealTime() bool { return r.hash != "" && r.simulations == 0 }

func newBinary(pkg string, flags []string, timeout time.Duration) (*binary, error) {
	list := exec.Command("go", "list", "-f", "{{.Dir}}", pkg)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list %s: %w", pkg, err)
	}
	if n := strings.Count(string(out), "\n"); n != 1 {
		return nil, fmt.Errorf("%s matches %d packages, want one", pkg, n)
	}
	temp, err := makeTemp()
	if err != nil {
		return nil, err
	}
	b := &binary{path: filepath.Join(temp, "test"), dir: strings.TrimSpace(string(out)), flags: flags, timeout: timeout}
	if err := build(pkg, b.path); err != nil {
		b.remove()
		return nil, err
	}
	return b, nil
}

func (b *binary) remove() { os.RemoveAll(filepath.Dir(b.path)) }

// makeTemp is like os.MkdirTemp, but its paths all have the same length, so that tests allocate the same sizes.
func makeTemp() (string, error) {
	dir := filepath.Join(os.TempDir(), fmt.Sprintf("s%010x", rand.Uint64N(1<<40)))
	return dir, os.Mkdir(dir, 0o700)
}

// list returns the names of the tests that match a pattern.
func (b *binary) list(pattern string) ([]string, error) {
	cmd := exec.Command(b.path, "-test.list="+pattern)
	cmd.Dir = b.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("listing the tests: %w\n%s", err, out)
	}
	return regexp.MustCompile(`(?m)^(Test|Example)\S*$`).FindAllString(string(out), -1), nil
}

var summary = regexp.MustCompile(`(?m)^schedule: (\d+) simulations, (\d+) steps, hash (\w+)\n\z`)

// run runs the tests that match a pattern under one schedule. The environment has a fixed shape, because the number of
// variables affects the addresses of objects.
func (b *binary) run(pattern string, s schedule) (result, error) {
	home, err := makeTemp()
	if err != nil {
		return result{}, err
	}
	defer os.RemoveAll(home)
	args := []string{"-test.parallel=1", "-test.run=" + pattern}
	for _, flag := range b.flags {
		args = append(args, strings.ReplaceAll(flag, "{}", strconv.FormatUint(s.seed, 10)))
	}
	ctx, cancel := context.WithTimeout(context.Background(), b.timeout)
	defer cancel()
	var output strings.Builder
	cmd := exec.CommandContext(ctx, b.path, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = b.dir, &output, &output
	cmd.Env = []string{s.variable(), "HOME=" + home, "TMPDIR=" + home, longtests.Switch + "=" + os.Getenv(longtests.Switch)}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }
	cmd.WaitDelay = 10 * time.Second
	if err := cmd.Start(); err != nil {
		return result{}, err
	}
	err = cmd.Wait()
	r := result{ok: err == nil, output: output.String(), cpu: cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()}
	if m := summary.FindStringSubmatch(r.output); m != nil {
		r.simulations, _ = strconv.ParseUint(m[1], 10, 64)
		r.steps, _ = strconv.ParseUint(m[2], 10, 64)
		r.hash = m[3]
	}
	if ctx.Err() != nil {
		r.output += fmt.Sprintf("The run has exceeded -timeout=%v.\n", b.timeout)
	}
	return r, nil
}
