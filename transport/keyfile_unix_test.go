//go:build unix

package transport

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// Another user could have made the link. It may lead to a key that they know, or to another key of this user.
func TestLoadIdentityRefusesLinks(t *testing.T) {
	folder := t.TempDir()
	target, link := filepath.Join(folder, "key"), filepath.Join(folder, "link")
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"link to nowhere", "link to a key"} {
		var bad *KeyFileError
		if _, err := LoadIdentity(link); !errors.As(err, &bad) || !strings.Contains(err.Error(), "symbolic link") {
			t.Errorf("LoadIdentity of a %s = %v, want *KeyFileError", name, err)
		}
		if _, err := LoadIdentity(target); err != nil {
			t.Fatal(err)
		}
	}
}

func TestLoadIdentityRefusesForeignOwner(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root gives files away")
	}
	path := filepath.Join(t.TempDir(), "key")
	if _, err := LoadIdentity(path); err != nil {
		t.Fatal(err)
	}
	if err := os.Chown(path, 12345, -1); err != nil {
		t.Fatal(err)
	}
	var bad *KeyFileError
	if _, err := LoadIdentity(path); !errors.As(err, &bad) || !strings.Contains(err.Error(), "belongs to user 12345") {
		t.Errorf("LoadIdentity of a key of user 12345 = %v, want *KeyFileError", err)
	}
}

// Kubernetes gives the files of a volume to the fsGroup of a pod, at each mount. The node must still start.
func TestLoadIdentityReclaims(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	first := must(LoadIdentity(path))
	for _, mode := range []fs.FileMode{0o660, 0o640, 0o620} {
		if err := os.Chmod(path, mode); err != nil {
			t.Fatal(err)
		}
		if again, err := LoadIdentity(path); err != nil || again.ID() != first.ID() {
			t.Errorf("LoadIdentity with mode %04o = %v, want the same identity", mode, err)
		}
		if info := must(os.Stat(path)); info.Mode() != 0o600 {
			t.Errorf("mode %04o became %04o, want 0600", mode, info.Mode())
		}
	}
}

// Shares such as those of SMB give all files the same mode.
func TestLoadIdentityLoosely(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	first := must(LoadIdentity(path))
	if err := os.Chmod(path, 0o777); err != nil {
		t.Fatal(err)
	}
	if again, err := LoadIdentityLoosely(path); err != nil || again.ID() != first.ID() {
		t.Errorf("LoadIdentityLoosely with mode 0777 = %v, want the same identity", err)
	}
}

// Kubernetes mounts a secret as a file of root's behind two links, which the fsGroup of the pod can read.
func TestLoadIdentityOfSecret(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root becomes another user")
	}
	const user, fsGroup = 12345, 54321
	folder := t.TempDir()
	key, link := filepath.Join(folder, "..data", "key"), filepath.Join(folder, "key")
	first := must(LoadIdentity(key))
	for _, err := range []error{
		os.Chown(key, 0, fsGroup), os.Chmod(key, 0o440), os.Symlink("..data/key", link),
		os.Chmod(filepath.Dir(key), 0o755), os.Chmod(filepath.Dir(folder), 0o755),
	} {
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := LoadIdentity(link); err == nil || !strings.Contains(err.Error(), key) {
		t.Errorf("LoadIdentity of a link of this user = %v, want an error that names %s", err, key)
	}
	groups := must(os.Getgroups())
	if err := errors.Join(syscall.Setgroups([]int{fsGroup}), syscall.Setreuid(-1, user)); err != nil {
		t.Fatal(err)
	}
	again, err := LoadIdentity(link)
	if err := errors.Join(syscall.Setreuid(-1, 0), syscall.Setgroups(groups)); err != nil {
		t.Fatal(err)
	}
	if err != nil || again.ID() != first.ID() {
		t.Errorf("LoadIdentity of a link of root's = %v, want the identity", err)
	}
}

// LoadIdentity must not block on a named pipe, although opening one usually waits for a writer.
func TestLoadIdentityRefusesPipes(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	var bad *KeyFileError
	if _, err := LoadIdentity(pipe); !errors.As(err, &bad) {
		t.Errorf("a named pipe: %v, want *KeyFileError", err)
	}
}
