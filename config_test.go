package vatwork

import (
	"encoding/binary"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/vatwork/vatwork/cluster"
	"github.com/vatwork/vatwork/examples/hello/greeting"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
	"github.com/vatwork/vatwork/transport"
)

func TestListenBeyondLoopback(t *testing.T) {
	key := filepath.Join(t.TempDir(), "key")
	writeFile(t, key, "MDEyMzQ1Njc4OWFiY2RlZg==\n")
	for _, cfg := range []Config{{Open: true}, {GossipKey: key}} {
		cfg.Name, cfg.Data, cfg.Listen, cfg.Gossip = "n", "d", ":4711", "192.0.2.1:7946"
		if got, _, err := cfg.complete(); err != nil || got.Listen != "0.0.0.0:4711" {
			t.Errorf("complete(%+v) = %+v, %v", cfg, got, err)
		}
	}
}

// TestJoinBeyondLoopback only reads the settings. The keys of this user are of no use at other machines.
func TestJoinBeyondLoopback(t *testing.T) {
	for _, seed := range []string{"192.0.2.1:7946", "[fe80::1%eth0]:7946"} {
		err := Config{Name: "n", Data: "d", Join: []string{seed}}.Validate()
		if want := "Config.Join " + seed + " is not loopback"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Validate() = %v, want %q", err, want)
		}
	}
}

// TestUserKeyFolderWritable lets others write to the folder of the gossip key that a node uses by
// default.
func TestUserKeyFolderWritable(t *testing.T) {
	home := fixture.ShortDir(t)
	t.Setenv("HOME", home)
	t.Setenv("XDG_CONFIG_HOME", home)
	path, err := cluster.UserKeyFile()
	folder := filepath.Dir(path)
	if err := errors.Join(err, os.MkdirAll(folder, 0o700), os.Chmod(folder, 0o777)); err != nil {
		t.Fatal(err)
	}
	if err := (Config{Name: "n", Data: "d"}).Validate(); err == nil || !strings.Contains(err.Error(), "chmod go-w "+folder) {
		t.Errorf("Validate() = %v, want what to do about %s", err, folder)
	}
}

func TestConfigErrorText(t *testing.T) {
	err := Config{Data: "d", Cluster: "../shop", Open: true, Allow: "x"}.Validate()
	const want = `vatwork: Config.Name is missing: the node needs one that no other member has
Config.Cluster "../shop": want at most 64 lower-case letters, digits and dashes
Config.Allow and Config.Open: give one; with Config.Open any vat may connect`
	if err == nil || err.Error() != want {
		t.Errorf("Validate() = %v, want %s", err, want)
	}
}

func TestSoleAddress(t *testing.T) {
	tests := []struct{ name, addresses, want, wantError string }{
		{"container", "127.0.0.1/8 ::1/128 172.17.0.2/16 fe80::2/64", "172.17.0.2", ""},
		{"container with IPv6, too", "172.17.0.2/16 fd00::2/64", "172.17.0.2", ""},
		{"IPv6 alone", "127.0.0.1/8 fd00::2/64", "fd00::2", ""},
		{"host of containers", "192.168.0.5/24 172.17.0.1/16", "", "it has 192.168.0.5, 172.17.0.1"},
		{"no network", "127.0.0.1/8 169.254.3.4/16", "", "none but loopback"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var all []net.Addr
			for text := range strings.FieldsSeq(tt.addresses) {
				ip, n, err := net.ParseCIDR(text)
				if err != nil {
					t.Fatal(err)
				}
				all = append(all, &net.IPNet{IP: ip, Mask: n.Mask})
			}
			got, err := soleAddress(all, nil)
			if got != tt.want || (err == nil) != (tt.wantError == "") || err != nil && !strings.Contains(err.Error(), tt.wantError) {
				t.Errorf("soleAddress(%s) = %q, %v, want %q, %q", tt.addresses, got, err, tt.want, tt.wantError)
			}
		})
	}
}

// TestLimits sets a limit of the vat of a node, and one of its connections.
func TestLimits(t *testing.T) {
	cfg := configure(t, "host")
	cfg.Limits.CallBytes, cfg.Connections.MaxMessageBytes = 1<<12, 1<<16
	host, _ := start(t, cfg)
	if err := host.Publish(t.Context(), "greeter", greeting.Greeter_ServerToClient(greeter{"host"})); err != nil {
		t.Fatal(err)
	}
	client, _ := start(t, configure(t, "client", joining(host)))
	g, err := Lookup[greeting.Greeter](t.Context(), client, "greeter")
	if err != nil {
		t.Fatal(err)
	}
	defer g.Release()
	for _, tt := range []struct {
		size int
		want string
	}{{1 << 10, ""}, {1 << 13, "Limits.CallBytes allows 4096"}, {1 << 17, "Limits.MaxMessageBytes allows 65536"}} {
		if err := greet(t.Context(), g, strings.Repeat("x", tt.size)); (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
			t.Errorf("a call with %d bytes returns %v, want %q", tt.size, err, tt.want)
		}
	}

	cfg = configure(t, "wrong")
	cfg.Limits.Calls = -1
	if err := cfg.Validate(); err == nil || !strings.Contains(err.Error(), "Limits.Calls is -1") {
		t.Errorf("Validate() = %v for a negative limit", err)
	}
}

// TestCertificateRenewed replaces a certificate, and its key a moment later. Meanwhile, visitors
// get the old certificate.
func TestCertificateRenewed(t *testing.T) {
	cert, key := fixture.Certificate(t, "server")
	newCert, newKey := fixture.Certificate(t, "renewed")
	log := &fixture.Log{}
	cfg, err := (&Config{HTTPCert: cert, HTTPKey: key, Logger: slog.New(slog.NewTextHandler(log, nil))}).pageAccess().LoadTLS()
	if err != nil {
		t.Fatal(err)
	}
	served := func() string {
		t.Helper()
		c, err := cfg.GetCertificate(nil)
		if err != nil {
			t.Fatalf("GetCertificate() = %v", err)
		}
		return c.Leaf.Subject.CommonName
	}
	for _, step := range []struct{ from, to, want string }{{newCert, cert, "server"}, {newKey, key, "renewed"}} {
		if err := os.Rename(step.from, step.to); err != nil {
			t.Fatal(err)
		}
		served()
		if got := served(); got != step.want {
			t.Errorf("GetCertificate() returns that of %q, want %q", got, step.want)
		}
	}
	if n := strings.Count(log.String(), "keeping the former one"); n != 1 {
		t.Errorf("the log has %d lines about the files, want 1:\n%s", n, log)
	}
}

// Windows editors and shells save text in their own formats. The node reads these formats in all
// files that settings name.
func TestFilesOfWindows(t *testing.T) {
	cert, key := fixture.Certificate(t, "page")
	const guest = transport.VatID("ed25519:3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b3b")
	for name, save := range map[string]func(text string) []byte{
		"byte order mark": func(text string) []byte { return []byte("\ufeff" + text) },
		"line ends":       func(text string) []byte { return []byte(strings.ReplaceAll(text, "\n", "\r\n")) },
		"UTF-16": func(text string) []byte {
			file := []byte{0xff, 0xfe}
			for _, unit := range utf16.Encode([]rune(strings.ReplaceAll(text, "\n", "\r\n"))) {
				file = binary.LittleEndian.AppendUint16(file, unit)
			}
			return file
		},
		"blanks at the end": func(text string) []byte { return []byte(strings.TrimSuffix(text, "\n") + " \t\n\n") },
	} {
		t.Run(name, func(t *testing.T) {
			folder := t.TempDir()
			put := func(name, text string) string {
				path := filepath.Join(folder, name)
				writeFile(t, path, string(save(text)))
				return path
			}
			copied := func(path string) string {
				text, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				return put(filepath.Base(path), string(text))
			}
			cfg := Config{
				Name: "n", Data: filepath.Join(folder, "data"), HTTP: "127.0.0.1:0",
				GossipKey: put("gossip.key", "MDEyMzQ1Njc4OWFiY2RlZg==\n"), Allow: put("allow", string(guest)+"\n"),
				HTTPToken: put("token", "0123456789abcdef\n"), HTTPCert: copied(cert), HTTPKey: copied(key),
			}
			cfg.HTTPClientCA = cfg.HTTPCert
			_, lists, err := cfg.complete()
			if err != nil {
				t.Fatal(err)
			}
			if len(lists.GossipKeys) != 1 || string(lists.GossipKeys[0]) != "0123456789abcdef" || !slices.Equal(lists.Allowed, []transport.VatID{guest}) {
				t.Errorf("read %+v", lists)
			}
			if token, err := cfg.pageAccess().ReadToken(); err != nil || token != "0123456789abcdef" {
				t.Errorf("ReadToken() = %q, %v", token, err)
			}
		})
	}
}
