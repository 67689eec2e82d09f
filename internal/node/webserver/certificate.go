package webserver

import (
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"strings"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/node/setting"
	"github.com/vatwork/vatwork/internal/osutil/textfile"
)

// maxBytes is the size of the largest file that is read.
const maxBytes = 1 << 20

// Access has the paths of the files that decide who may see the live page. Each may be "".
type Access struct {
	Token     string
	Cert, Key string // of the server
	ClientCA  string // signs the certificates of visitors
	IsLoose   bool   // other users may have access to the files
	Logger    *slog.Logger
}

// minToken is the length of the shortest token, which must be hard to guess.
const minToken = 16

// ReadToken returns the token that visitors need, or "".
func (a Access) ReadToken() (string, error) {
	if a.Token == "" {
		return "", nil
	}
	if err := setting.CheckModes("{HTTPToken}", a.Token, a.IsLoose); err != nil {
		return "", err
	}
	text, err := textfile.Read(a.Token, maxBytes)
	if err != nil {
		return "", setting.Errorf("{HTTPToken}: %w", err)
	}
	token := strings.TrimSpace(string(text))
	if len(token) < minToken {
		return "", setting.Errorf("{HTTPToken} %s has %d characters: want at least %d, as head -c 24 /dev/urandom | base64 prints", a.Token, len(token), minToken)
	}
	return token, nil
}

// LoadTLS returns the TLS configuration of the live page, or nil if the page does not use TLS.
func (a Access) LoadTLS() (*tls.Config, error) {
	if a.Cert == "" && a.Key == "" && a.ClientCA == "" {
		return nil, nil
	}
	if a.Cert == "" || a.Key == "" {
		return nil, setting.Errorf("{HTTPCert} and {HTTPKey} belong together, and {HTTPClientCA} needs both")
	}
	err := setting.Join(setting.CheckModes("{HTTPKey}", a.Key, a.IsLoose), setting.CheckModes("{HTTPClientCA}", a.ClientCA, a.IsLoose))
	if err != nil {
		return nil, err
	}
	pair := &keyPair{cert: a.Cert, key: a.Key, log: a.Logger}
	if err := pair.read(); err != nil {
		return nil, setting.Errorf("{HTTPCert} and {HTTPKey}: %w", err)
	}
	cfg := &tls.Config{GetCertificate: pair.get}
	if a.ClientCA == "" {
		return cfg, nil
	}
	text, err := textfile.Read(a.ClientCA, maxBytes)
	if err != nil {
		return nil, setting.Errorf("{HTTPClientCA}: %w", err)
	}
	cfg.ClientCAs = x509.NewCertPool()
	cfg.ClientAuth = tls.VerifyClientCertIfGiven // Without one, the page asks for the token. Health checks need neither.
	if !cfg.ClientCAs.AppendCertsFromPEM(text) {
		return nil, setting.Errorf("{HTTPClientCA}: %s has no certificate in PEM", a.ClientCA)
	}
	return cfg, nil
}

// A keyPair is a certificate and its key, in files that may be renewed.
type keyPair struct {
	cert, key string
	log       *slog.Logger
	last      atomic.Pointer[tls.Certificate] // the last one that could be read
	isBroken  atomic.Bool                     // the files could not be read since
}

func (p *keyPair) read() error {
	cert, err := textfile.Read(p.cert, maxBytes)
	if err != nil {
		return err
	}
	key, err := textfile.Read(p.key, maxBytes)
	if err != nil {
		return err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err == nil {
		p.last.Store(&pair)
	}
	return err
}

// get reads the files again for each connection. If the certificate is already renewed and its key is not, get returns the
// old pair.
func (p *keyPair) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	err := p.read()
	if wasBroken := p.isBroken.Swap(err != nil); err != nil && !wasBroken {
		p.log.Warn("cannot read the renewed certificate of the page, keeping the former one", "cert", p.cert, "err", err)
	}
	return p.last.Load(), nil
}
