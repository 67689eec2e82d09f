//go:build unix

package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"
)

// asProgram is the variable that makes the test binary run as the program.
const asProgram = "VATWORK_TEST_GAME"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		return
	}
	os.Exit(m.Run())
}

// A process is the program in one of its roles.
type process struct {
	*exec.Cmd
	t     *testing.T
	in    io.Writer
	lines *bufio.Scanner
}

func start(t *testing.T, folder string, args ...string) *process {
	p := &process{Cmd: exec.Command(os.Args[0], args...), t: t}
	p.Dir, p.Stderr = folder, t.Output()
	p.Env = append(os.Environ(), asProgram+"=1", "XDG_CONFIG_HOME="+folder, "HOME="+folder)
	p.in, _ = p.StdinPipe()
	out, _ := p.StdoutPipe()
	p.lines = bufio.NewScanner(out)
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	watchdog := time.AfterFunc(3*time.Minute, p.kill) // ends a wait for a line that never comes
	t.Cleanup(func() {
		watchdog.Stop()
		p.kill()
		_ = p.Wait()
	})
	return p
}

func (p *process) kill() { _ = p.Process.Kill() }

// await skips lines up to the first one with text, and returns that one.
func (p *process) await(text string) string {
	p.t.Helper()
	var skipped []string
	for p.lines.Scan() {
		if strings.Contains(p.lines.Text(), text) {
			return p.lines.Text()
		}
		skipped = append(skipped, p.lines.Text())
	}
	p.t.Fatalf("%v ended without saying %q. It said %q", p.Args[1:], text, skipped)
	return ""
}

// ask types a line, and returns the answer.
func (p *process) ask(line string) string {
	p.t.Helper()
	fmt.Fprintln(p.in, line)
	return p.await("")
}

// typeIn types a line, and checks the answer.
func (p *process) typeIn(line, want string) {
	p.t.Helper()
	if got := p.ask(line); !strings.Contains(got, want) {
		p.t.Fatalf("%v typed %s and got %q, want %q", p.Args[1:], line, got, want)
	}
}

// TestGame plays two matches on two nodes, through a panic and through kill -9 of the lobby and of a player.
func TestGame(t *testing.T) {
	folder, err := os.MkdirTemp("", "vw") // a short path, for sockets
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(folder) })
	start(t, folder, "arena", "one").await("ready")
	start(t, folder, "arena", "two").await("ready")
	lobby := start(t, folder, "lobby", "hall")
	lobby.await("ready")

	eve := start(t, folder, "watch", "eve", "first")
	eve.await("no move for")
	ann := start(t, folder, "play", "ann", "first")
	ann.await("seated at one")
	bob := start(t, folder, "play", "bob", "first")
	bob.await("seated at one")
	cat := start(t, folder, "play", "cat", "second")
	cat.await("seated at two")
	ann.typeIn("2", "total 2")
	bob.typeIn("hint", "hint 3")
	cat.typeIn("1", "total 1")
	eve.await("ann moves to 2")

	lobby.kill() // The players have their seats by handoff, and don't need it any more.

	bob.typeIn("0", "panicked: runtime error: integer divide by zero")
	eve.await("a round begins")
	ann.typeIn("3", "total 3") // with the same seat, on a new board
	eve.await("no move for 1 s")

	bob.kill()
	eve.await("has stopped: bob has left")
	// The match cancels its own calls first, and stops its seats a moment later.
	for tries := 1; !strings.Contains(ann.ask("hint"), "bob has left"); tries++ {
		if tries == 1000 {
			t.Fatal("ann's seat outlives its match")
		}
		time.Sleep(10 * time.Millisecond)
	}

	for total := 4; total < goal; total += 3 {
		cat.typeIn("3", fmt.Sprint("total ", total))
	}
	cat.typeIn("2", "total 21")
}
