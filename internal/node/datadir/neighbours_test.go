package datadir

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/vatwork/vatwork/transport"
)

// TestNeighbourGone finds the file of a node that was killed.
func TestNeighbourGone(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	x, err := FindNeighbours(t.Context(), "", "ed25519:1")
	if err != nil {
		t.Fatal(err)
	}
	dead := filepath.Join(x.folder, "2")
	if err := os.WriteFile(dead, []byte("127.0.0.1:1"), 0o600); err != nil {
		t.Fatal(err)
	}
	x.Unlock()
	if x, err = FindNeighbours(t.Context(), "", "ed25519:1"); err != nil {
		t.Fatal(err)
	}
	defer x.Unlock()
	if _, err := os.Stat(dead); err == nil || len(x.Addresses) > 0 {
		t.Errorf("FindNeighbours() = %q, want none, and no file of a node that is gone", x.Addresses)
	}
}

// TestNeighbourCopy still finds a node after a second one with the same key has come and gone.
func TestNeighbourCopy(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	find := func(id transport.VatID) *Neighbours {
		x, err := FindNeighbours(t.Context(), "", id)
		if err != nil {
			t.Fatal(err)
		}
		x.Unlock()
		return x
	}
	original, clone := find("ed25519:1"), find("ed25519:1")
	if err := original.Enter("127.0.0.1:1"); err != nil {
		t.Fatal(err)
	}
	defer original.Leave()
	if err := clone.Enter("127.0.0.1:2"); err == nil {
		t.Error("the copy has replaced the original")
	}
	if err := clone.Leave(); err != nil {
		t.Error(err)
	}
	if got := find("ed25519:2").Addresses; !slices.Equal(got, []string{"127.0.0.1:1"}) {
		t.Errorf("FindNeighbours() = %q, want the original", got)
	}
}

// TestNeighbourUnreadable finds a node despite two files without an address: one of a node whose disk was full, and one that cannot
// be read.
func TestNeighbourUnreadable(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	x, err := FindNeighbours(t.Context(), "", "ed25519:1")
	if err != nil {
		t.Fatal(err)
	}
	for name, address := range map[string]string{"2": "", "3": "127.0.0.1:3"} {
		path := filepath.Join(x.folder, name)
		if err := os.WriteFile(path, []byte(address), 0o600); err != nil {
			t.Fatal(err)
		}
		running, err := lockFile(t.Context(), path)
		if err != nil {
			t.Fatal(err)
		}
		defer os.Remove(path)
		defer running.Close()
	}
	odd := filepath.Join(x.folder, "1odd")
	if err := os.Symlink(odd, odd); err != nil { // Not even root can read this.
		t.Fatal(err)
	}
	defer os.Remove(odd)
	x.Unlock()
	if x, err = FindNeighbours(t.Context(), "", "ed25519:1"); err != nil {
		t.Fatal(err)
	}
	defer x.Unlock()
	if !slices.Equal(x.Addresses, []string{"127.0.0.1:3"}) || x.Unread == nil {
		t.Errorf("FindNeighbours() = %q, and unread files: %v; want one, and an error", x.Addresses, x.Unread)
	}
}
