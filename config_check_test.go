package vatwork

import (
	"errors"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/internal/testutil/longtests"
)

// TestCheckFindsErrorsOfStart makes mistakes that Start reports: Check has to return the same errors.
func TestCheckFindsErrorsOfStart(t *testing.T) {
	inUse, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer inUse.Close()
	file := func(name string) func(*testing.T, *Config) {
		return func(t *testing.T, c *Config) { writeFile(t, filepath.Join(c.Data, name), "x") }
	}
	for name, spoil := range map[string]func(*testing.T, *Config){
		"a data folder with a long path":    func(_ *testing.T, c *Config) { c.Data = filepath.Join(c.Data, strings.Repeat("x", 100)) },
		"a malformed key":                   file("key.pem"),
		"a malformed epoch":                 file("epoch"),
		"malformed expulsions":              file("expulsions"),
		"a folder in place of the socket":   file("control.sock/x"),
		"a folder in place of the lock":     file("lock/x"),
		"vats at an address in use":         func(_ *testing.T, c *Config) { c.Listen = inUse.Addr().String() },
		"gossip at an address in use":       func(_ *testing.T, c *Config) { c.Gossip = inUse.Addr().String() },
		"a page at an address in use":       func(_ *testing.T, c *Config) { c.Metrics = inUse.Addr().String() },
		"vats at the address of another":    func(_ *testing.T, c *Config) { c.Listen, c.Open = "192.0.2.1:0", true },
		"gossip at the address of another":  func(_ *testing.T, c *Config) { c.Gossip, c.Open = "192.0.2.1:7946", true },
		"a socket in a folder that is gone": func(_ *testing.T, c *Config) { c.Listen = "unix:" + filepath.Join(c.Data, "x", "y") },
		"a malformed gossip key of this user": func(t *testing.T, _ *Config) {
			home := fixture.DataDir(t)
			t.Setenv("HOME", home)
			t.Setenv("XDG_CONFIG_HOME", home)
			path, err := cluster.UserKeyFile()
			if err != nil {
				t.Fatal(err)
			}
			writeFile(t, path, "x")
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := configure(t, "n")
			spoil(t, &cfg)
			err := cfg.Check()
			n, startErr := Start(t.Context(), cfg)
			if startErr == nil {
				t.Fatalf("Start() = nil, want an error: Close() = %v", n.Close())
			}
			if err == nil || err.Error() != startErr.Error() {
				t.Errorf("Check() = %v, want the error of Start: %v", err, startErr)
			}
		})
	}
}

// TestCheckWarnsOfLoopback shows which addresses make Check warn that other machines can't call the node. None is an error.
func TestCheckWarnsOfLoopback(t *testing.T) {
	longtests.Extra(t)
	base := configure(t, "n")
	running, _ := start(t, base) // Advertised addresses need fixed ports, and Check accepts those of a running node.
	for _, tt := range []struct {
		advertise, advertiseGossip string
		warns                      bool
	}{
		{"", "", false},
		{"", "192.0.2.1:7946", true},
		{"localhost:4711", "192.0.2.1:7946", true},
		{"192.0.2.1:4711", "192.0.2.1:7946", false},
		{"node.example:4711", "192.0.2.1:7946", false},
	} {
		var log strings.Builder
		cfg := base
		cfg.Listen, cfg.Gossip, cfg.Open = running.Vat().Addrs()[0][len("tcp!"):], running.Member().GossipAddr(), true
		cfg.Advertise, cfg.AdvertiseGossip, cfg.Logger = tt.advertise, tt.advertiseGossip, slog.New(slog.NewTextHandler(&log, nil))
		if err := cfg.Check(); err != nil || strings.Contains(log.String(), "can't call this node") != tt.warns {
			t.Errorf("Check() with %+v = %v, and logs %q", tt, err, &log)
		}
	}
}

// TestCheckCreatesNothing checks the settings of a node that never ran, and those of one that runs.
func TestCheckCreatesNothing(t *testing.T) {
	home := fixture.DataDir(t)
	if err := os.Mkdir(home, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", home)
	cfg := configure(t, "n")
	cfg.Data = filepath.Join(home, "data")
	cfg.Listen = "unix:" + filepath.Join(home, "vat.sock")
	if err := cfg.Check(); err != nil {
		t.Error(err)
	}
	if files, err := os.ReadDir(home); err != nil || len(files) > 0 {
		t.Errorf("Check() left %v behind (%v)", files, err)
	}
	n, _ := start(t, cfg)
	cfg.Gossip = n.Member().GossipAddr()
	if err := cfg.Check(); err != nil {
		t.Errorf("Check() beside the running node = %v", err)
	}
	if err := n.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(home, "vat.sock")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the socket of the node is still there: %v", err)
	}
}

// TestUnjoinableAddresses expects that Check rejects the addresses that no member can have, and that a node still starts with one.
func TestUnjoinableAddresses(t *testing.T) {
	log := new(fixture.Log)
	cfg := Config{Name: "a", Data: fixture.DataDir(t), Open: true, Logger: slog.New(slog.NewTextHandler(log, nil))}
	for _, address := range []string{
		"tcp!127.0.0.1:7946", "127.0.0.1:0", "localhost:00", " 127.0.0.1:7946", "bob@localhost:7946", "localhost/a:7946", "127.0.0.256:7946",
		"127.0.0.1.1:7946", "a..b:7946", "-a:7946", "*:7946", "$SEED:7946", "224.0.0.1:7946", "[ff02::1]:7946", "255.255.255.255:7946",
		strings.Repeat("a", 64) + ":7946", strings.Repeat("a.", 130) + "a:7946",
	} {
		cfg.Join = []string{"127.0.0.1:7946", address}
		if e, ok := errors.AsType[*ConfigError](cfg.Check()); !ok || !strings.Contains(e.Error(), address) || cfg.Validate() != nil {
			t.Errorf("%s: Check() = %v and Validate() = %v, want only the first to name it", address, e, cfg.Validate())
		}
	}
	cfg.Join = []string{"localhost:7946", "[::1]:7946", "[fe80::1%eth0]:7946", "node-0.vat_work.svc.invalid.:7946", "3f2a1b:07946", "0.0.0.0:7946"}
	if err := cfg.Check(); err != nil {
		t.Errorf("Check() = %v for addresses that may lead to members", err)
	}

	cfg.Join = []string{"127.0.0.1:0"}
	node, err := Start(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if !strings.Contains(log.String(), "an address can never be joined") {
		t.Errorf("the log has no warning:\n%s", log)
	}
}
