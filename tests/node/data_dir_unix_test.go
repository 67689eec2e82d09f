//go:build unix

package node

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/vatwork/vatwork/internal/testutil/fixture"
)

// Kubernetes gives a volume to the fsGroup of its pod at each mount: folders get mode 02770, and files 0660. A node starts
// on it again, and restores the modes of its files.
func TestStartOnRemountedVolume(t *testing.T) {
	home := fixture.ShortDir(t)
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", home)
	cfg := configure(t, "n")
	cfg.Data = filepath.Join(home, "data")
	first, _ := start(t, cfg)
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	const fsGroup = 54321
	remount := func(path string, e fs.DirEntry, err error) error {
		if err != nil || path == home {
			return err
		}
		mode := fs.FileMode(0o660)
		if e.IsDir() {
			mode = 0o770 | fs.ModeSetgid
		}
		if os.Geteuid() == 0 {
			err = os.Chown(path, -1, fsGroup)
		}
		return errors.Join(err, os.Chmod(path, mode))
	}
	if err := filepath.WalkDir(home, remount); err != nil {
		t.Fatal(err)
	}

	if err := cfg.Check(); err != nil {
		t.Errorf("Check() on the remounted volume = %v", err)
	}
	second, _ := start(t, cfg)
	if second.Vat().ID() != first.Vat().ID() {
		t.Errorf("the node is %s after the mount, and was %s", second.Vat().ID(), first.Vat().ID())
	}
	if err := second.Close(); err != nil {
		t.Fatal(err)
	}
	err := filepath.WalkDir(home, func(path string, e fs.DirEntry, err error) error {
		if err != nil || path == home {
			return err
		}
		info, err := e.Info()
		if err == nil && !e.IsDir() && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v, want that only its owner has access", path, info.Mode())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
