//go:build unix

package crowd

import (
	"context"
	"log"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/vatwork/vatwork/internal/base/osutil/clock"
	"github.com/vatwork/vatwork/internal/subprocess"
)

// roleVariable makes the test program a node, or the guests. Each ends when its standard input does.
const roleVariable = "VATWORK_CROWD_ROLE"

func TestMain(m *testing.M) {
	var handle func(context.Context, request) (reply, error)
	switch os.Getenv(roleVariable) {
	case "node":
		handle = new(server).handle
	case "guests":
		handle = new(guests).handle
	default:
		os.Exit(m.Run())
	}
	go samplePeak()
	err := subprocess.Serve(os.Stdin, os.Stdout, func(ctx context.Context, q request) any {
		ctx, cancel := context.WithTimeout(ctx, patience)
		defer cancel()
		r, err := handle(ctx, q)
		if err != nil {
			r.Err = err.Error()
		}
		return r
	})
	if err != nil {
		log.Fatal(err)
	}
}

// A request is the test's command to a process. Each command uses only some fields, and so does its reply.
type request struct {
	Do           string
	Node         nodeConfig
	People       []person
	Rooms        []string
	IsSpread     bool
	Sites        []string
	Announcement uint32
	Millis       int64
	Profile      string
}

type reply struct {
	Err     string
	People  []person
	Tallies []Tally
	Host    string
	CutOff  string // the error of a graceful stop
	Level   level
	Behind  int            // subscribers that haven't heard the announcement
	Errors  map[string]int // of all attempts, by type and code
}

// A person is a guest or a tab.
type person struct {
	ID       uint32
	Room     string
	Link     string
	Heard    uint32 // the last announcement
	Ended    string // the error that has ended the subscription for good
	IsGone   bool   // That error says that the link is revoked.
	Outcomes string // of the cheers, by serial number
}

// The outcomes of a call, as its caller sees them.
const (
	acknowledged = 'a'
	notRun       = 'n'
	unknown      = '?'
)

// A process is a child of the test.
type process struct {
	*subprocess.Process
	t    *testing.T
	name string
}

func inRole(role string) *exec.Cmd {
	cmd := subprocess.Again()
	cmd.Env = append(os.Environ(), roleVariable+"="+role)
	return cmd
}

// crashes also matches panics that the runtime has recovered from.
var crashes = regexp.MustCompile(`(?m)^.*(panic|fatal error|DATA RACE).*(\n.*){0,40}`)

// startProcess runs cmd until the test ends at the latest, and then searches its log for crashes.
func (c *cluster) startProcess(name string, cmd *exec.Cmd) *process {
	t := c.t
	output, err := os.CreateTemp(c.logs, name+time.Now().Format("-150405-*.log"))
	check(t, err)
	defer output.Close()
	cmd.Stderr = output
	child, err := subprocess.Start(cmd, patience+time.Minute)
	check(t, err)
	p := &process{child, t, name}
	var starving sync.WaitGroup
	if c.isStarved {
		starving.Go(func() { p.starve(t.Context()) })
	}
	t.Cleanup(func() {
		p.Kill()
		starving.Wait()
		text, err := os.ReadFile(output.Name())
		check(t, err)
		if crash := crashes.Find(text); crash != nil {
			t.Errorf("%s:\n%s", filepath.Base(output.Name()), crash)
		}
	})
	return p
}

// starve pauses and resumes the process, as a container's CPU limit does, until it exits or ctx is done.
func (p *process) starve(ctx context.Context) {
	const slice = 300 * time.Millisecond
	for clock.Sleep(ctx, rand.N(slice)) && p.Signal(syscall.SIGSTOP) == nil {
		time.Sleep(rand.N(slice))
		_ = p.Signal(syscall.SIGCONT) // It may have been killed.
	}
}

func (p *process) ask(q request) (r reply) {
	p.t.Helper()
	if err := p.Ask(q, &r); err != nil {
		r.Err = err.Error()
	}
	if r.Err != "" {
		p.t.Fatalf("%s: %s: %s", p.name, q.Do, r.Err)
	}
	return r
}
