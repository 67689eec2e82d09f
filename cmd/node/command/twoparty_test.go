//go:build unix

package command

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"log/slog"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/examples/api/greeting"
	"github.com/vatwork/vatwork/examples/rooms/roomapi"
	"github.com/vatwork/vatwork/internal/control"
	"github.com/vatwork/vatwork/saved"
	"github.com/vatwork/vatwork/vat"
	"github.com/vatwork/vatwork/vat/kernel"
)

// namedGreeter is a greeter that says its own name.
type namedGreeter string

func (g namedGreeter) Greet(_ context.Context, name string) (string, error) {
	return string(g) + " greets " + name, nil
}

func greeterOf(name string) greeting.Greeter { return greeting.NewGreeter(namedGreeter(name)) }

// startHost starts a node in this process, which the nodes of v can join.
func startHost(v *village, name string, join ...string) *vatwork.Node {
	n := must(vatwork.Start(v.t.Context(), vatwork.Config{
		Name: name, Data: v.data(name), Open: true, Join: join, Logger: slog.New(slog.DiscardHandler),
	}))
	v.t.Cleanup(func() { n.Close() })
	return n
}

// freeAddress returns an address on loopback at which nothing listens.
func freeAddress() string {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	defer l.Close()
	return l.Addr().String()
}

// selfSigned writes a certificate for loopback and its key, which clients can show, too.
func selfSigned(folder string) (certFile, keyFile string) {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	template.Subject.CommonName = "test"
	write := func(name, kind string, der []byte) string {
		path := filepath.Join(folder, name)
		return must(path, os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600))
	}
	return write("cert.pem", "CERTIFICATE", must(x509.CreateCertificate(nil, template, template, key.Public(), key))),
		write("cert.key", "PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(key)))
}

// A node serves objects that appear after it has started, each on a listener of its own.
func TestRunTwoParty(t *testing.T) {
	v := newVillage(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	host := startHost(v, "host")
	kindOf := func(name string) *saved.PlainKind[roomapi.Recipe] {
		return saved.KindOf(name, greeting.GreeterMethods, func(context.Context, roomapi.Recipe) (greeting.GreeterServer, error) {
			return namedGreeter(name), nil
		})
	}
	links := kindOf("link")
	store := must(saved.Open(ctx, host, saved.Options{}, links))
	defer store.Close()
	uri := must(links.Save(ctx, roomapi.Recipe{}))

	secured := freeAddress()
	cert, key := selfSigned(v.folder)
	config := fmt.Sprintf("two-party = [%q, %q, %q, %q]\ntwo-party-cert = %q\ntwo-party-key = %q\ntwo-party-client-ca = %[5]q",
		secured+"=greeter", "unix:"+v.data("slash")+"=host/a,b", "unix:"+v.data("key")+"=room/plans", "unix:"+v.data("link")+"="+uri,
		cert, key)
	must(0, os.WriteFile(v.data("front.toml"), []byte(config), 0o600))
	v.run("front", "--open", "--join", host.Member().GossipAddr(), "--config", v.data("front.toml"))
	must(0, vatwork.Publish(ctx, host, "greeter", greeterOf("name")))
	must(0, vatwork.Publish(ctx, host, "host/a,b", greeterOf("slash")))
	defer must(saved.Serve(ctx, host, saved.ServeOptions{}, kindOf("room"))).Close()

	client := must(control.NewVat(vat.Config{}))
	defer kernel.Of(client).Abort()
	greet := func(network, address string, secure *tls.Config) (string, error) {
		c, err := client.DialTwoPartyTLS(ctx, network, address, secure)
		if err != nil {
			return "", err
		}
		g := vat.FromClient[greeting.Greeter](client, c)
		defer g.Release()
		return g.Greet(ctx, "you")
	}
	for socket, want := range map[string]string{"slash": "slash", "key": "room", "link": "link"} {
		if got, err := greet("unix", v.data(socket), nil); got != want+" greets you" {
			t.Errorf("%s: got %q, %v", socket, got, err)
		}
	}
	secure := &tls.Config{RootCAs: x509.NewCertPool()}
	secure.RootCAs.AppendCertsFromPEM(must(os.ReadFile(cert)))
	for name, refused := range map[string]*tls.Config{"TLS": nil, "a certificate": secure} {
		if got, err := greet("tcp", secured, refused); err == nil {
			t.Errorf("a client without %s got %q", name, got)
		}
	}
	secure.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(cert, key))}
	if got, err := greet("tcp", secured, secure); got != "name greets you" {
		t.Errorf("with a certificate: got %q, %v", got, err)
	}
	withCA := []string{"--tls-ca", cert}
	withAll := append([]string{"--tls-cert", cert, "--tls-key", key}, withCA...)
	for want, flags := range map[string][]string{
		"name greets you":        withAll,
		"add --tls":              nil,
		"with --tls-ca":          {"--tls"},
		"with --tls-server-name": append([]string{"--tls-server-name", "other"}, withAll...),
		"belong together":        {"--tls-cert", cert},
	} {
		var out strings.Builder
		args := []string{"call", "tcp:" + secured, "greet", `{"name": "you"}`, "--schema", "../../../examples/hello/greeting/greeting.capnp"}
		if execute(ctx, append(args, flags...), &out, &out); !strings.Contains(out.String(), want) {
			t.Errorf("vatnode call %q says %q, want %q", flags, &out, want)
		}
	}
	must(0, store.Revoke(ctx, uri))
	if got, err := greet("unix", v.data("link"), nil); err == nil || ctx.Err() != nil {
		t.Errorf("a revoked link: got %q, %v", got, err)
	}
	v.kill("front")
	if strings.Contains(v.logs["front"].String(), uri) {
		t.Error("the log has the URI")
	}
}

// TestPython runs the client of docs/interop.md, before and after its object has moved to another node.
func TestPython(t *testing.T) {
	python := "python3"
	if path, err := exec.LookPath(os.Getenv("PYTHON")); err == nil {
		python = path
	}
	if exec.Command(python, "-c", "import capnp; capnp.run").Run() != nil {
		t.Skip("needs python3, or $PYTHON, with pycapnp 2")
	}
	v := newVillage(t)
	std := strings.TrimSpace(string(must(exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "capnproto.org/go/capnp/v3").Output())))
	for _, file := range []string{
		"../../../examples/mixed/python/greet.py", "../../../examples/hello/greeting/greeting.capnp", std + "/std/go.capnp",
	} {
		must(0, os.WriteFile(v.data(filepath.Base(file)), must(os.ReadFile(file)), 0o600))
	}
	address := freeAddress()
	v.run("front", "--open", "--two-party", address+"=greeter")
	ip, port, _ := net.SplitHostPort(address)
	for _, name := range []string{"alice", "bob"} {
		host := startHost(v, name, v.gossip("front"))
		must(0, vatwork.Publish(t.Context(), host, "greeter", greeterOf(name)))
		cmd := exec.CommandContext(t.Context(), python, "greet.py", ip, port)
		cmd.Dir = v.folder
		if out, err := cmd.CombinedOutput(); err != nil || strings.TrimSpace(string(out)) != name+" greets Python" {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
		must(0, host.Close())
	}
}
