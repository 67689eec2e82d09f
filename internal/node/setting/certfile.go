package setting

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/vatwork/vatwork/internal/base/osutil/textfile"
)

// maxPEMBytes is the size of the largest file.
const maxPEMBytes = 1 << 20

// ServerTLS returns the settings for a server with a certificate and its key. The server reads the files again for each
// connection, so it uses a renewed certificate at once.
func ServerTLS(cert, key string, logger *slog.Logger) (*tls.Config, error) {
	pair := &keyPair{cert: cert, key: key, log: logger}
	if err := pair.read(); err != nil {
		return nil, err
	}
	return &tls.Config{GetCertificate: pair.get}, nil
}

// CertPool reads CA certificates. A file without any is an error.
func CertPool(path string) (*x509.CertPool, error) {
	text, err := textfile.Read(path, maxPEMBytes)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, fmt.Errorf("%s has no certificate in PEM", path)
	}
	return pool, nil
}

// A keyPair is a certificate and its key, in files that may be renewed.
type keyPair struct {
	cert, key string
	log       *slog.Logger
	last      atomic.Pointer[tls.Certificate] // the last one that could be read
	isBroken  atomic.Bool                     // the files could not be read since
}

func (p *keyPair) read() error {
	cert, err := textfile.Read(p.cert, maxPEMBytes)
	if err != nil {
		return err
	}
	key, err := textfile.Read(p.key, maxPEMBytes)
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
		p.log.Warn("cannot read the renewed certificate, keeping the former one", "cert", p.cert, "err", err)
	}
	return p.last.Load(), nil
}
