//go:build linux

package command

import (
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/api/directoryapi"
	"github.com/vatwork/vatwork/internal/core/capability/capnpbugs"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// bashCompletion is a file of the Debian package bash-completion.
const bashCompletion = "/usr/share/bash-completion/bash_completion"

// shells has the command that starts each shell without the user's files, and the setup for
// completing vatnode.
var shells = []struct {
	name  string
	args  []string
	setUp string
}{
	{"bash", []string{"--norc", "-i"}, "source " + bashCompletion + "; source <(vatnode completion bash); bind 'set show-all-if-ambiguous on'"},
	{"zsh", []string{"-f", "-i"}, "autoload -U compinit; compinit -D -u; source <(vatnode completion zsh)"},
	{"fish", []string{"--no-config", "-i"}, "vatnode completion fish | source"},
}

// noteArgs replaces vatnode: it writes its arguments to a file, unless the shell asks for
// suggestions.
const noteArgs = `#!/bin/sh
case $1 in __complete*|completion) exec "$VATNODE" "$@" ;; esac
printf '[%s]' "$@" >"$0.new" && mv "$0.new" "$0.args"
`

// touch creates a file if a shell runs it. It is also a valid name for a node.
const touch = "$(>$PWNED)"

// TestShells completes command lines in real shells. Other vats try to run commands through the
// names that they publish and their own names.
func TestShells(t *testing.T) {
	longtests.Slow(t)
	capnpbugs.SkipIfOff(t)
	v := newVillage(t)
	node, err := vatwork.Start(t.Context(), vatwork.Config{Name: touch, Data: v.data("store"), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	for _, name := range []string{"greeter", "two wishes", "two words", "x" + touch + "1", "x" + touch + "2", "y`>$PWNED`", "z'; >$PWNED; '", "z(>$PWNED)"} {
		if err := node.Publish(t.Context(), name, node.Directory(), vatwork.WithSchema(directoryapi.RegisterSchema)); err != nil {
			t.Fatal(err)
		}
	}
	for i, shell := range shells {
		t.Run(shell.name, func(t *testing.T) {
			if i > 0 {
				longtests.Extra(t)
			}
			if _, err := exec.LookPath(shell.name); err != nil {
				t.Skipf("needs the shell: apt install %s", shell.name)
			}
			if _, err := os.Stat(bashCompletion); shell.name == "bash" && err != nil {
				t.Skip("needs its package for completion: apt install bash-completion")
			}
			testShell(t, v, shell.name, shell.args, shell.setUp)
		})
	}
}

func testShell(t *testing.T, v *village, name string, args []string, setUp string) {
	folder := t.TempDir()
	vatnodeAs := filepath.Join(folder, "vatnode")
	if err := os.WriteFile(vatnodeAs, []byte(noteArgs), 0o700); err != nil {
		t.Fatal(err)
	}
	pwned := filepath.Join(folder, "pwned")
	master, slave := openTerminal(t)
	shell, _, _ := vatnode(t, v.folder, args...)
	shell.Env = append(shell.Env, "VATNODE="+shell.Path, "PATH="+folder+":"+os.Getenv("PATH"), "HOME="+v.folder, "PWNED="+pwned,
		"VATNODE_DATA=", "TERM=xterm", "STORE="+v.data("store"))
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatal(err)
	}
	shell.Path, shell.Args[0] = path, name
	shell.Dir, shell.Stdin, shell.Stdout, shell.Stderr = folder, slave, slave, slave
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Setctty: true}
	screen := &fixture.Log{}
	if err := shell.Start(); err != nil {
		t.Fatal(err)
	}
	slave.Close()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = io.Copy(screen, master) // It ends with an error when the shell has ended.
	}()
	defer func() {
		_ = shell.Process.Kill()
		_ = shell.Wait()
		<-ended
		if t.Failed() {
			t.Logf("the terminal: %q", screen)
		}
	}()
	enter := func(line, want string) {
		t.Helper()
		if _, err := fmt.Fprint(master, line+"\r"); err != nil {
			t.Fatal(err)
		}
		eventually(t, fmt.Sprintf("%q is entered", line), func() bool {
			_, err := os.Stat(vatnodeAs + ".args")
			return err == nil
		})
		got, err := os.ReadFile(vatnodeAs + ".args")
		if err != nil || strings.TrimSpace(string(got)) != want {
			t.Errorf("%q became %s, %v, want %s", line, got, err, want)
		}
		if err := os.Remove(vatnodeAs + ".args"); err != nil {
			t.Fatal(err)
		}
	}
	enter(setUp+"; vatnode ready", "[ready]")
	store := "[call][--data][" + v.data("store") + "]"
	enter("vatnode call --data ~/store gree\twithd\t", store+"[greeter][withdraw]")
	enter("vatnode call --data $STORE two\to\tpubl\t'{\"name\": \"a (b)\"}' .\trep\t",
		store+`[two words][publish][{"name": "a (b)"}][.publication][replace]`)
	enter("vatnode watch --until=li\tgreeter", "[watch][--until=live][greeter]")
	if err := os.WriteFile(filepath.Join(folder, "settings.toml"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	enter("vatnode run --config sett\t", "[run][--config][settings.toml]")
	for _, typed := range []string{"x", "y", "z"} { // None of these names is suggested.
		enter("vatnode call --data $STORE "+typed+"\t", store+"["+typed+"]")
	}
	enter("vatnode call --data $STORE \tgreeter", store+"[greeter]") // It lists all names.
	if _, err := os.Stat(pwned); err == nil {
		t.Error("the shell has run a command in a name")
	}
	enter(`vatnode call --data $STORE "$(echo >>$PWNED)" `+"\t", store+"[]")
	enter(`vatnode call --data $STORE '$(echo >>$PWNED)' `+"\t", store+"[$(echo >>$PWNED)]")
	enter("vatnode call --data $STORE '-$(echo >>$PWNED)=\t'", store+"[-$(echo >>$PWNED)=]") // It looks like a flag with a value.
	if b, err := os.ReadFile(pwned); len(b) != 1 {
		t.Errorf("a command was run %d times, %v, want once, when it was entered", len(b), err)
	}
}
