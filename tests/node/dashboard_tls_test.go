package node

import (
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/vatwork/vatwork"
	"github.com/vatwork/vatwork/internal/testutil/fixture"
)

// TestPageCertificates admits only visitors whose certificate Config.HTTPClientCA has signed.
func TestPageCertificates(t *testing.T) {
	serverCert, serverKey := fixture.Certificate(t, "server")
	visitorCert, visitorKey := fixture.Certificate(t, "visitor")
	n, log := start(t, configure(t, "alice", withPage, func(c *vatwork.Config) {
		c.HTTPCert, c.HTTPKey, c.HTTPClientCA = serverCert, serverKey, visitorCert
	}))
	ca, err := os.ReadFile(serverCert)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	own, err := tls.LoadX509KeyPair(visitorCert, visitorKey)
	if err != nil {
		t.Fatal(err)
	}
	unknown, err := tls.LoadX509KeyPair(fixture.Certificate(t, "unknown"))
	if err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name string
		cert tls.Certificate
		want int // 0: the server ends the connection
	}{
		{"without a certificate", tls.Certificate{}, http.StatusUnauthorized},
		{"with a certificate", own, http.StatusOK},
		{"with an unknown certificate", unknown, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			show := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &tt.cert, nil } // even if the server does not accept it
			client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, GetClientCertificate: show}}}
			defer client.CloseIdleConnections()
			response, err := client.Get(webURLs(n)[0] + "/")
			if tt.want == 0 && err != nil {
				for !strings.Contains(log.String(), "unknown authority") { // The server writes that after it has answered.
					runtime.Gosched()
				}
				return
			}
			if err != nil {
				t.Fatal(err)
			}
			defer response.Body.Close()
			if text, err := io.ReadAll(response.Body); response.StatusCode != tt.want || err != nil || tt.want == http.StatusOK != strings.Contains(string(text), "alice") {
				t.Errorf("the page answers %s, %v, want %d:\n%s", response.Status, err, tt.want, text)
			}
		})
	}
}

func TestWrongCertificates(t *testing.T) {
	cert, key := fixture.Certificate(t, "server")
	for _, tt := range []struct {
		name string
		set  func(*vatwork.Config)
		want string
	}{
		{"no key", func(c *vatwork.Config) { c.HTTPCert = cert }, "Config.HTTPKey"},
		{"only visitors", func(c *vatwork.Config) { c.HTTPClientCA = cert }, "needs both"},
		{"a key of another certificate", func(c *vatwork.Config) { c.HTTPCert, _ = fixture.Certificate(t, "other"); c.HTTPKey = key }, "does not match"},
		{"no certificates of visitors", func(c *vatwork.Config) { c.HTTPCert, c.HTTPKey, c.HTTPClientCA = cert, key, key }, "no certificate"},
		{"no such token", func(c *vatwork.Config) { c.HTTPToken = "no/such/file" }, "Config.HTTPToken"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if err := configure(t, "alice", withPage, tt.set).Validate(); err == nil || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("Validate() = %v, want that it says %q", err, tt.want)
			}
		})
	}
}
