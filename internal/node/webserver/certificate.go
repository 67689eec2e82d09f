package webserver

import (
	"crypto/tls"
	"log/slog"
	"strings"

	"github.com/vatwork/vatwork/internal/base/osutil/textfile"
	"github.com/vatwork/vatwork/internal/node/setting"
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
	cfg, err := setting.ServerTLS(a.Cert, a.Key, a.Logger)
	if err != nil {
		return nil, setting.Errorf("{HTTPCert} and {HTTPKey}: %w", err)
	}
	if a.ClientCA == "" {
		return cfg, nil
	}
	if cfg.ClientCAs, err = setting.CertPool(a.ClientCA); err != nil {
		return nil, setting.Errorf("{HTTPClientCA}: %w", err)
	}
	cfg.ClientAuth = tls.VerifyClientCertIfGiven // Without one, the page asks for the token. Health checks need neither.
	return cfg, nil
}
