package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestSettings configures the program with a flag, the environment and a file.
func TestSettings(t *testing.T) {
	folder := t.TempDir()
	file := filepath.Join(folder, "greeter.toml")
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	program := func(args ...string) *exec.Cmd {
		cmd := exec.Command(self, args...)
		cmd.Args[0] = "greeter"
		return cmd
	}
	if err := os.WriteFile(file, []byte("greeting = \"Good morning!\"\nlisten = \"127.0.0.1\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", folder)
	t.Setenv("XDG_CONFIG_HOME", folder)
	t.Setenv("VATNODE_CONFIG", file)
	out, err := program("--check").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "greeter: --listen 127.0.0.1: ") {
		t.Errorf("with a wrong address in the file: %v\n%s", err, out)
	}
	t.Setenv("VATNODE_LISTEN", "127.0.0.1:0")
	if out, err := program("--check", "--data", folder).CombinedOutput(); err != nil || string(out) != "ok\n" {
		t.Errorf("with the right one in the environment: %v\n%s", err, out)
	}
}
