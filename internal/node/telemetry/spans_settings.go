package telemetry

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// spanSettings holds the variables OTEL_EXPORTER_OTLP_* for traces.
type spanSettings struct {
	url            string
	headers        map[string]string
	tls            *tls.Config // nil for the defaults
	timeout        time.Duration
	isGzip, isJSON bool
}

// readSpanSettings reads the environment the way OpenTelemetry's exporters do: a variable for traces overrides the general one,
// and an invalid value is logged and ignored. The log never shows values, which may be secret.
func readSpanSettings(log *slog.Logger) (spanSettings, error) {
	s := spanSettings{timeout: 10 * time.Second, isJSON: setting("TRACES", "PROTOCOL") == "http/json"}
	var certificates tls.Config
	for _, prefix := range []string{"OTEL_EXPORTER_OTLP_", "OTEL_EXPORTER_OTLP_TRACES_"} {
		read := func(option string, set func(value string) error) {
			if value := rawVariable(prefix + option); value != "" {
				if err := set(value); err != nil {
					log.Warn("invalid telemetry setting", "variable", prefix+option, "err", err)
				}
			}
		}
		read("HEADERS", s.setHeaders)
		read("TIMEOUT", s.setTimeout)
		read("COMPRESSION", s.setCompression)
		read("CERTIFICATE", func(path string) error { return trust(&certificates, path) })
		read("CLIENT_CERTIFICATE", func(path string) error {
			pair, err := tls.LoadX509KeyPair(path, rawVariable(prefix+"CLIENT_KEY"))
			if err == nil {
				certificates.Certificates = []tls.Certificate{pair}
			}
			return err
		})
	}
	if certificates.RootCAs != nil || certificates.Certificates != nil {
		s.tls = &certificates
	}

	exact := rawVariable("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT")
	u, err := url.Parse(cmp.Or(exact, rawVariable("OTEL_EXPORTER_OTLP_ENDPOINT"), standardEndpoint))
	switch {
	case err != nil:
		return s, errors.New("OTEL_EXPORTER_OTLP_ENDPOINT: want a URL such as " + standardEndpoint)
	case u.Scheme == "http" && s.tls != nil:
		return s, errors.New("certificates are set, but the endpoint does not begin with https://")
	}
	s.url = u.Scheme + "://" + u.Host + u.EscapedPath()
	if exact == "" {
		s.url = strings.TrimSuffix(s.url, "/") + "/v1/traces"
	}
	return s, nil
}

// setHeaders parses key=value,key=value. It skips invalid entries, and keeps the others.
func (s *spanSettings) setHeaders(list string) (err error) {
	headerName := regexp.MustCompile("^[0-9A-Za-z!#$%&'*+.^_`|~-]+$")
	s.headers = map[string]string{}
	for i, entry := range strings.Split(list, ",") {
		name, escaped, found := strings.Cut(entry, "=")
		name = strings.TrimSpace(name)
		value, invalid := url.PathUnescape(strings.TrimSpace(escaped))
		if !found || invalid != nil || !headerName.MatchString(name) {
			err = fmt.Errorf("entry %d: want key=value, with the value escaped as in a URL", i+1)
			continue
		}
		s.headers[name] = value
	}
	return err
}

func (s *spanSettings) setTimeout(value string) error {
	milliseconds, err := strconv.ParseUint(value, 10, 43) // More would overflow a Duration.
	if err != nil {
		return errors.New("want a number of milliseconds")
	}
	s.timeout = time.Duration(milliseconds) * time.Millisecond
	return nil
}

func (s *spanSettings) setCompression(value string) error {
	value = strings.ToLower(value)
	if value != "gzip" && value != "none" {
		return errors.New("want gzip or none")
	}
	s.isGzip = value == "gzip"
	return nil
}

// trust makes the certificates in a file the only roots of c.
func trust(c *tls.Config, path string) error {
	pem, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return fmt.Errorf("%s holds no certificate in PEM format", path)
	}
	c.RootCAs = roots
	return nil
}
