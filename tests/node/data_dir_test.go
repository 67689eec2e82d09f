package node

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/transport"
)

// Another user who can write to the data folder plants files there. The node must neither use nor
// change them.
func TestStartRefusesPlantedFiles(t *testing.T) {
	open := func(t *testing.T, cfg *vatwork.Config) {
		if err := errors.Join(os.MkdirAll(cfg.Data, 0o700), os.Chmod(cfg.Data, 0o777)); err != nil {
			t.Fatal(err)
		}
	}
	plantLink := func(name string) func(*testing.T, *vatwork.Config, string) {
		return func(t *testing.T, cfg *vatwork.Config, victim string) {
			open(t, cfg)
			if err := os.Symlink(victim, filepath.Join(cfg.Data, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	for _, tt := range []struct {
		name  string
		plant func(t *testing.T, cfg *vatwork.Config, victim string)
		says  string // with LooseModes; otherwise the folder is refused before
	}{
		{"lock", plantLink("lock"), "lock is a link"},
		{"key link", plantLink("key.pem"), "is a symbolic link"},
		{"key", func(t *testing.T, cfg *vatwork.Config, _ string) {
			if os.Geteuid() != 0 {
				t.Skip("only root gives files away")
			}
			open(t, cfg)
			key := filepath.Join(cfg.Data, "key.pem")
			if _, err := transport.LoadIdentity(key); err != nil {
				t.Fatal(err)
			}
			if err := os.Chown(key, 12345, -1); err != nil {
				t.Fatal(err)
			}
		}, "belongs to user 12345"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			victim := filepath.Join(t.TempDir(), "victim")
			writeFile(t, victim, "precious")
			cfg := configure(t, "n")
			tt.plant(t, &cfg, victim)
			cfg.Logger = slog.New(slog.DiscardHandler)
			for _, loose := range []bool{false, true} {
				cfg.LooseModes = loose
				says := tt.says
				if !loose {
					says = "has mode 0777, so others than its owner could change the node's files; run: chmod go-w " + cfg.Data
				}
				n, err := vatwork.Start(t.Context(), cfg)
				if err == nil {
					t.Errorf("it started: %v", n.Close())
				} else if !strings.Contains(err.Error(), says) {
					t.Errorf("Start(LooseModes %v) = %v, want it to say %q", loose, err, says)
				}
			}
			if text, err := os.ReadFile(victim); err != nil || string(text) != "precious" {
				t.Errorf("the file that a link leads to holds %q, %v", text, err)
			}
		})
	}
}

// Whoever can write to the file of Config.Allow can let in any vat.
func TestReloadRefusesWritableAllow(t *testing.T) {
	list := filepath.Join(fixture.ShortDir(t), "allow")
	writeFile(t, list, "# empty\n")
	n, _ := start(t, configure(t, "n", allowing(list)))
	if err := os.Chmod(list, 0o666); err != nil {
		t.Fatal(err)
	}
	if err := n.Reload(); err == nil || !strings.Contains(err.Error(), "Config.Allow: "+list+" has mode 0666") {
		t.Errorf("Reload with a file that others can write to = %v", err)
	}
}
