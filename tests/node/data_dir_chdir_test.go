package node

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/transport"
)

// Daemons change directory after Start. The node still finds its sockets and all files, including
// those that it reads again.
func TestChangeFolderAfterStart(t *testing.T) {
	for _, tt := range []struct{ name, folder, listen string }{
		{"short", "", "unix:vat.sock"},
		{"too long for a socket", strings.Repeat("long/", 25), ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			home := filepath.Join(fixture.DataDir(t), tt.folder)
			if err := os.MkdirAll(home, 0o700); err != nil {
				t.Fatal(err)
			}
			t.Chdir(home)
			guest, err := transport.NewIdentity()
			if err != nil {
				t.Fatal(err)
			}
			writeFile(t, "gossip.key", "MDEyMzQ1Njc4OWFiY2RlZg==\n")
			writeFile(t, "allow", string(guest.ID())+"\n")
			cert, key := fixture.Certificate(t, "page")
			ca, err := os.ReadFile(cert)
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(os.Rename(cert, "page.crt"), os.Rename(key, "page.key")); err != nil {
				t.Fatal(err)
			}
			n, _ := start(t, vatwork.Config{
				Name: "n", Data: "data/n", Listen: tt.listen, GossipKey: "gossip.key", Allow: "allow",
				HTTP: "127.0.0.1:0", HTTPCert: "page.crt", HTTPKey: "page.key",
			})
			t.Chdir(t.TempDir())
			if err := n.Reload(); err != nil {
				t.Errorf("Reload() = %v", err)
			}
			roots := x509.NewCertPool()
			roots.AppendCertsFromPEM(ca)
			page, err := tls.Dial("tcp", strings.TrimPrefix(webURLs(n)[0], "https://"), &tls.Config{RootCAs: roots})
			if err != nil {
				t.Errorf("the certificate: %v", err)
			} else {
				page.Close()
			}
			if err := n.Member().Expel(guest.ID(), "stolen key"); err != nil {
				t.Fatal(err)
			}
			if err := n.Close(); err != nil {
				t.Errorf("Close() = %v", err)
			}
			if _, err := os.Stat(filepath.Join(home, "data/n/expulsions")); err != nil {
				t.Errorf("the expulsion was not saved: %v", err)
			}
			for _, socket := range []string{"data/n/control.sock", "vat.sock"} {
				if _, err := os.Lstat(filepath.Join(home, socket)); !errors.Is(err, fs.ErrNotExist) {
					t.Errorf("%s is left behind: %v", socket, err)
				}
			}
		})
	}
}
