//go:build unix

package vatwork

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/node/datadir"
)

// Kubernetes gives a volume to the fsGroup of its pod at each mount: folders get mode 02770, and files 0660. A node starts
// on it again, and restores the modes of its files.
func TestStartOnRemountedVolume(t *testing.T) {
	home := t.TempDir()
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
	if second.key.ID() != first.key.ID() {
		t.Errorf("the node is %s after the mount, and was %s", second.key.ID(), first.key.ID())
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

// Kubernetes and Docker mount secrets as 0644 and 0444, and some volumes give all files 0777.
func TestLooseModesCoverKeys(t *testing.T) {
	for _, mode := range []fs.FileMode{0o644, 0o444, 0o777} {
		cfg := configure(t, "n")
		cfg.GossipKey = filepath.Join(t.TempDir(), "gossip.key")
		writeFile(t, cfg.GossipKey, "MDEyMzQ1Njc4OWFiY2RlZg==\n")
		if _, err := datadir.LoadIdentity(cfg.Data, false); err != nil { // makes one
			t.Fatal(err)
		}
		for _, path := range []string{cfg.GossipKey, filepath.Join(cfg.Data, "key.pem")} {
			if err := os.Chmod(path, mode); err != nil {
				t.Fatal(err)
			}
			err := cfg.Check()
			if err == nil || !strings.Contains(err.Error(), "Config.LooseModes") || mode&0o002 == 0 && !strings.Contains(err.Error(), "defaultMode: 0400") {
				t.Errorf("Check() with mode %04o of %s = %v, want what to do in Kubernetes, and the setting", mode, filepath.Base(path), err)
			}
			cfg.LooseModes = true
			if err := cfg.Check(); err != nil {
				t.Errorf("Check() with mode %04o and LooseModes = %v", mode, err)
			}
			client := ClientConfig{Key: filepath.Join(cfg.Data, "key.pem"), LooseModes: true}
			if _, err := client.loadIdentity(); err != nil {
				t.Errorf("the key of a client with mode %04o and LooseModes: %v", mode, err)
			}
			cfg.LooseModes = false
			if err := os.Chmod(path, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}
