package cluster

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// asUser gives the rest of the test the gossip keys of another user. It returns their path.
func asUser(t *testing.T, home string) string {
	t.Helper()
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", "")
	path, err := UserKeyFile()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// TestJoinOtherUser lets another user of the machine try to join a cluster that was started without Keys. That fails.
func TestJoinOtherUser(t *testing.T) {
	configWithoutKeys := func(name string, join ...string) Config {
		cfg := configOf(name)
		cfg.Keys, cfg.Join = nil, join
		return cfg
	}
	home := t.TempDir()
	asUser(t, home)
	alice := start(t, configWithoutKeys("alice"))
	asUser(t, t.TempDir())
	if n, err := Start(t.Context(), configWithoutKeys("mallory", alice.GossipAddr())); err == nil {
		t.Errorf("mallory joined: %+v", n.Members())
		n.Close()
	} else if !strings.Contains(err.Error(), "other gossip keys") {
		t.Errorf("Start() = %v, want an error about the keys", err)
	}
	open := configWithoutKeys("mallory", alice.GossipAddr())
	open.Open = true
	if n, err := Start(t.Context(), open); err == nil {
		t.Errorf("mallory joined unencrypted: %+v", n.Members())
		n.Close()
	}
	asUser(t, home)
	bob := start(t, configWithoutKeys("bob", alice.GossipAddr()))
	alice.sees("join " + string(bob.id))
	if got := len(alice.Members()); got != 2 {
		t.Errorf("alice has %d members, want 2", got)
	}
}

func TestUserKeysStartedAtOnce(t *testing.T) {
	path := asUser(t, t.TempDir())
	var wait sync.WaitGroup
	keys := make([][][]byte, 8)
	for i := range keys {
		wait.Go(func() {
			var err error
			if keys[i], err = UserKeys(); err != nil {
				t.Error(err)
			}
		})
	}
	wait.Wait()
	for _, k := range keys {
		if len(k) != 1 || len(k[0]) != 32 || !bytes.Equal(k[0], keys[0][0]) {
			t.Errorf("UserKeys() = %x, want one key of 32 bytes, the same for all", k)
		}
	}
	if info, err := os.Stat(path); err != nil || info.Mode() != 0o600 {
		t.Errorf("%s has mode %v, %v, want 0600", path, info.Mode(), err)
	}
	if left, err := os.ReadDir(filepath.Dir(path)); err != nil || len(left) != 1 {
		t.Errorf("the folder holds %v, %v, want the key file only", left, err)
	}
}

func TestUserKeysRefused(t *testing.T) {
	for _, tt := range []struct {
		name string
		home func(t *testing.T) string
		want string
	}{
		{"no home", func(*testing.T) string { return "" }, "set HOME"},
		{"home is a file", func(t *testing.T) string {
			path := filepath.Join(t.TempDir(), "file")
			if err := os.WriteFile(path, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			return path
		}, "set HOME to a writable directory"},
		{"others may write", func(t *testing.T) string {
			home := t.TempDir()
			path := asUser(t, home)
			if _, err := UserKeys(); err != nil {
				t.Fatal(err)
			}
			if err := os.Chmod(path, 0o602); err != nil {
				t.Fatal(err)
			}
			return home
		}, "chmod 600"},
		{"of another user", func(t *testing.T) string {
			if os.Geteuid() != 0 {
				t.Skip("only root can give a file away")
			}
			home := t.TempDir()
			path := asUser(t, home)
			if _, err := UserKeys(); err != nil {
				t.Fatal(err)
			}
			if err := os.Chown(path, 12345, 12345); err != nil {
				t.Fatal(err)
			}
			return home
		}, "belongs to user 12345"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Setenv("XDG_CONFIG_HOME", "")
			t.Setenv("HOME", tt.home(t))
			if keys, err := UserKeys(); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("UserKeys() = %x, %v, want an error with %q", keys, err, tt.want)
			}
		})
	}
}
