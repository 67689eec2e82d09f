package command

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"strings"

	"capnproto.org/go/capnp/v3/exc"
	"github.com/spf13/pflag"

	"github.com/vatwork/vatwork/internal/node/setting"
)

// clientTLS holds the flags for a two-party server behind TLS.
type clientTLS struct {
	isOn                      bool
	ca, cert, key, serverName string
}

func (t *clientTLS) define(flags *pflag.FlagSet) {
	flags.BoolVar(&t.isOn, "tls", false, "connect to a two-party server with TLS; the other --tls flags imply it")
	flags.StringVar(&t.ca, "tls-ca", "", "PEM file of CAs to trust instead of the system's")
	flags.StringVar(&t.cert, "tls-cert", "", "PEM file of a client certificate")
	flags.StringVar(&t.key, "tls-key", "", "PEM key file for --tls-cert")
	flags.StringVar(&t.serverName, "tls-server-name", "", "name in the server's certificate, if it is not the host of the address")
}

func (t *clientTLS) isWanted() bool { return *t != clientTLS{} }

// load returns the TLS configuration, or nil for a cleartext connection.
func (t *clientTLS) load() (cfg *tls.Config, err error) {
	if !t.isWanted() {
		return nil, nil
	}
	cfg = &tls.Config{ServerName: t.serverName}
	if t.ca != "" {
		if cfg.RootCAs, err = setting.CertPool(t.ca); err != nil {
			return nil, fmt.Errorf("--tls-ca: %w", err)
		}
	}
	if (t.cert == "") != (t.key == "") {
		return nil, errors.New("--tls-cert and --tls-key belong together")
	}
	if t.cert != "" {
		pair, err := tls.LoadX509KeyPair(t.cert, t.key)
		if err != nil {
			return nil, fmt.Errorf("--tls-cert and --tls-key: %w", err)
		}
		cfg.Certificates = []tls.Certificate{pair}
	}
	return cfg, nil
}

// explain adds the flag that may help to an error from connecting or from the first call.
func (t *clientTLS) explain(err error) error {
	_, isUntrusted := errors.AsType[x509.UnknownAuthorityError](err)
	_, isOtherName := errors.AsType[x509.HostnameError](err)
	switch {
	case isUntrusted:
		return fmt.Errorf("%w: give the server's CA with --tls-ca", err)
	case isOtherName:
		return fmt.Errorf("%w: give the name in the certificate with --tls-server-name", err)
	case t.isWanted() && t.cert == "" && strings.Contains(err.Error(), "certificate required"):
		return fmt.Errorf("%w: give a client certificate with --tls-cert and --tls-key", err)
	case !t.isWanted() && exc.TypeOf(err) == exc.Disconnected:
		return fmt.Errorf("%w: if the server uses TLS, add --tls", err)
	}
	return err
}
