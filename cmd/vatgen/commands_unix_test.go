//go:build unix

package main

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/vatwork/vatwork/internal/base/schema/types"
)

// TestFmtKeepsFiles formats a folder with the files that editors and systems leave there.
func TestFmtKeepsFiles(t *testing.T) {
	const untidy, tidy = "struct    A{}", "struct A {}\n"
	t.Chdir(t.TempDir())
	writeFiles(t, ".", map[string]string{"a.capnp": untidy, "._a.capnp": "\x00\x05\x16\x07"})
	types.Fail(os.Symlink("user@host.1", ".#a.capnp"))
	before := types.Must(os.Stat("a.capnp"))
	if out := command("fmt -w .", ""); out != "" || read(t, "a.capnp") != tidy || len(types.Must(os.ReadDir("."))) != 3 {
		t.Errorf("got %q, %q and %v, want %q and no other file", out, read(t, "a.capnp"), types.Must(os.ReadDir(".")), tidy)
	}
	if !os.SameFile(before, types.Must(os.Stat("a.capnp"))) {
		t.Error("a.capnp is another file now, without the owner and the links of the first")
	}

	types.Fail(syscall.Mkfifo("pipe.capnp", 0o600))
	if out := command("fmt -w .", ""); !strings.Contains(out, "pipe.capnp: it is no regular file") {
		t.Errorf("got %q, want an error about the pipe", out)
	}
}
