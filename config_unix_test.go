//go:build unix

package vatwork

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork/internal/node/datadir"
)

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
