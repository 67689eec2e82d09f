package command

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

var errPostgresAddress = errors.New("want an address such as postgres://chat@db.example.com/chat, with special characters percent-encoded")

// postgresConfig reads an address as psql does. pgconn parses it, and merges it with the environment and the service
// file. The rest of this file covers the parameters of libpq that pgconn lacks. Errors don't quote the address, which
// may contain a password.
func postgresConfig(text string) (*pgx.ConnConfig, error) {
	address, err := newPostgresAddress(text)
	if err != nil {
		return nil, err
	}
	if address, err = address.withServiceFile(); err != nil {
		return nil, err
	}
	// Without TLS, pgconn lists each host once. The ports may belong to the list in hostaddr.
	listed, err := address.with("sslmode", "disable").with("port", "").parse()
	if err != nil {
		return nil, err
	}
	parameter := func(key, variable string) string {
		if value, ok := listed.RuntimeParams[key]; ok {
			return value
		}
		return os.Getenv(variable)
	}

	for _, p := range unsupportedProtections {
		if value := parameter(p.key, p.variable); value != "" && !slices.Contains(p.off, value) {
			return nil, fmt.Errorf("%s (%s) is not supported: remove it, and authenticate the server with sslmode=verify-full", p.key, p.variable)
		}
	}
	var ips []string
	if list := parameter("hostaddr", "PGHOSTADDR"); list != "" {
		ips = strings.Split(list, ",")
	}
	cfg, err := address.parseWithIPs(listed, ips)
	if err != nil {
		return nil, err
	}
	if err := completeTLS(cfg, parameter); err != nil {
		return nil, err
	}
	maps.DeleteFunc(cfg.RuntimeParams, func(key, _ string) bool { return clientParameter.MatchString(key) })
	cfg.RuntimeParams["client_encoding"] = "UTF8"
	cfg.DefaultQueryExecMode = pgx.QueryExecModeExec // Only this mode works behind every pooler.
	return cfg, nil
}

// completeTLS applies the TLS parameters that pgconn lacks. parameter returns the value of one, or of its variable.
func completeTLS(cfg *pgx.ConnConfig, parameter func(key, variable string) string) error {
	lowest, isLowestKnown := tlsVersions[strings.ToLower(parameter("ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION"))]
	highest, isHighestKnown := tlsVersions[strings.ToLower(parameter("ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION"))]
	if !isLowestKnown || !isHighestKnown {
		return errors.New("ssl_min_protocol_version or ssl_max_protocol_version is invalid: want a version such as TLSv1.3")
	}
	all := attempts(cfg)
	for _, a := range all {
		if c := a.TLSConfig; c != nil {
			c.MinVersion, c.MaxVersion = lowest, highest
			if c.RootCAs != nil && c.InsecureSkipVerify { // pgconn ignores the root certificates in the modes allow and prefer.
				c.VerifyConnection = verifyChain(c.RootCAs)
			}
		}
	}
	if strings.HasPrefix(parameter("requiressl", "PGREQUIRESSL"), "1") { // the former spelling of sslmode=require
		all = slices.DeleteFunc(all, func(a *pgconn.FallbackConfig) bool { return a.TLSConfig == nil && !isSocketFolder(a.Host) })
		if len(all) == 0 {
			return errors.New("requiressl (PGREQUIRESSL) contradicts sslmode=disable: remove one of them")
		}
		cfg.Host, cfg.Port, cfg.TLSConfig, cfg.Fallbacks = all[0].Host, all[0].Port, all[0].TLSConfig, all[1:]
	}
	return nil
}

// unsupportedProtections lists the protections of libpq that pgconn lacks, with the values that don't demand them.
var unsupportedProtections = []struct {
	key, variable string
	off           []string
}{
	{"gssencmode", "PGGSSENCMODE", []string{"disable", "prefer"}},
	{"requirepeer", "PGREQUIREPEER", nil},
	{"sslcrl", "PGSSLCRL", nil},
	{"sslcrldir", "PGSSLCRLDIR", nil},
}

// clientParameter matches the parameters of libpq, lib/pq and pgxpool that pgconn would send to the server, which refuses
// them. postgresConfig has applied those that matter for one command.
var clientParameter = regexp.MustCompile(`^(hostaddr|requiressl|requirepeer|ssl_m(in|ax)_protocol_version|sslcrl(dir)?|sslcompression|` +
	`sslkeylogfile|gss(encmode|lib|delegation)|keepalives.*|tcp_user_timeout|fallback_application_name|load_balance_hosts|` +
	`binary_parameters|disable_prepared_binary_result|pool_.*)$`)

var tlsVersions = map[string]uint16{
	"": 0, "tlsv1": tls.VersionTLS10, "tlsv1.1": tls.VersionTLS11, "tlsv1.2": tls.VersionTLS12, "tlsv1.3": tls.VersionTLS13,
}

// verifyChain returns a check that one of roots has signed the server's certificate, for any host name.
func verifyChain(roots *x509.CertPool) func(tls.ConnectionState) error {
	return func(s tls.ConnectionState) error {
		options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
		for _, c := range s.PeerCertificates[1:] {
			options.Intermediates.AddCert(c)
		}
		_, err := s.PeerCertificates[0].Verify(options)
		return err
	}
}

// attempts returns the connection attempts of cfg in order: one for each host, or two if TLS is optional.
func attempts(cfg *pgx.ConnConfig) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: cfg.Host, Port: cfg.Port, TLSConfig: cfg.TLSConfig}}, cfg.Fallbacks...)
}

func isSocketFolder(host string) bool {
	network, _ := pgconn.NetworkAddress(host, 0)
	return network == "unix"
}

// A postgresAddress is a URL, or a list of the form "host=db dbname=chat".
type postgresAddress string

// postgresURL matches the scheme of a URL, and its user and password up to the last "@".
var postgresURL = regexp.MustCompile(`^(postgres(?:ql)?://)([^/?]*@)?`)

// newPostgresAddress also accepts the bare name of a database.
func newPostgresAddress(text string) (postgresAddress, error) {
	switch parts := postgresURL.FindStringSubmatch(text); {
	case parts != nil: // psql would take the part of a password after an "@" for the host, and quote it in the error.
		user := strings.Replace(parts[2], "@", "%40", strings.Count(parts[2], "@")-1)
		return postgresAddress(parts[1] + user + text[len(parts[0]):]), nil
	case strings.Contains(text, "://") && !strings.Contains(strings.Split(text, "://")[0], "="):
		return "", errPostgresAddress
	case strings.Contains(text, "="):
		// An empty value at the end would swallow the next parameter.
		if endsWithEmptyValue.MatchString(text) {
			text += "''"
		}
		return postgresAddress(text), nil
	case strings.ContainsAny(text, ":@/"): // more likely a URL without its scheme than the name of a database
		return "", errPostgresAddress
	}
	return postgresAddress("").with("dbname", text), nil
}

// endsWithEmptyValue matches parameters with quoted or plain values, followed by one without a value.
var endsWithEmptyValue = regexp.MustCompile(`^(\s*\w+\s*=\s*('(\\.|[^'\\])*'|(\\.|[^\s'\\])(\\.|[^\s\\])*\s))*\s*\w+\s*=\s*$`)

// with returns the address with a parameter that overrides all its other sources.
func (a postgresAddress) with(key, value string) postgresAddress {
	if !postgresURL.MatchString(string(a)) {
		return a + postgresAddress(" "+key+"='"+strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value)+"'")
	}
	switch query, hasQuery := a.query(); {
	case !hasQuery:
		a += "?"
	case query != "" && !strings.HasSuffix(query, "&"):
		a += "&"
	}
	return a + postgresAddress(key+"="+strings.ReplaceAll(url.QueryEscape(value), "+", "%20"))
}

// query returns the query of an address that is a URL.
func (a postgresAddress) query() (query string, hasQuery bool) {
	_, rest, _ := strings.Cut(string(a), "://")
	if i := strings.IndexAny(rest, "@/"); i >= 0 { // A password may contain "?".
		rest = rest[i:]
	}
	_, query, hasQuery = strings.Cut(rest, "?")
	return query, hasQuery
}

var (
	listedParameter = regexp.MustCompile(`(?s)(\w+)\s*=\s*(?:'((?:\\.|[^'\\])*)'|((?:\\.|[^\s\\])*))`)
	escapedByte     = regexp.MustCompile(`(?s)\\(.)`)
)

// get returns the last value of a parameter in the address itself, or "". In a URL, it looks only at the query.
func (a postgresAddress) get(key string) (value string) {
	if !postgresURL.MatchString(string(a)) {
		for _, p := range listedParameter.FindAllStringSubmatch(string(a), -1) {
			if p[1] == key {
				value = escapedByte.ReplaceAllString(p[2]+p[3], "$1")
			}
		}
		return value
	}
	query, _ := a.query()
	for p := range strings.SplitSeq(query, "&") {
		if escaped, ok := strings.CutPrefix(p, key+"="); ok {
			value, _ = url.PathUnescape(escaped) // parse reports the error.
		}
	}
	return value
}

func (a postgresAddress) parse() (*pgx.ConnConfig, error) {
	cfg, err := pgx.ParseConfig(string(a))
	if wrong, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
		wrong.ConnString = ""
		reason := strings.TrimPrefix(wrong.Error(), "cannot parse ``: ")
		if strings.HasPrefix(reason, "failed to parse as") || reason == "invalid port" { // Syntax errors quote parts of the address.
			return nil, errPostgresAddress
		}
		return nil, errors.New(reason)
	}
	return cfg, err
}

// parseWithIPs parses an address whose hosts are listed, and applies the IP addresses of hostaddr, if any. These decide
// where connections go. The hosts' names then serve only for certificates and the password file.
func (a postgresAddress) parseWithIPs(listed *pgx.ConnConfig, ips []string) (*pgx.ConnConfig, error) {
	if len(ips) == 0 {
		return a.parse()
	}
	hosts, names := attempts(listed), map[string]string{}
	hasNames := len(hosts) > 1 || !isSocketFolder(listed.Host) // The default host is a socket directory.
	if hasNames && len(hosts) != len(ips) {
		return nil, fmt.Errorf("hostaddr has %d addresses for %d hosts", len(ips), len(hosts))
	}
	for i, ip := range ips {
		if ip == "" && hasNames {
			ips[i] = hosts[i].Host
		} else if _, err := netip.ParseAddr(ip); err != nil {
			return nil, fmt.Errorf("hostaddr %q is not an IP address", ip)
		} else if hasNames && !isSocketFolder(hosts[i].Host) {
			names[ip] = hosts[i].Host
		}
	}
	cfg, err := a.with("host", strings.Join(ips, ",")).parse()
	if err != nil {
		return nil, err
	}
	for _, attempt := range attempts(cfg) {
		if c := attempt.TLSConfig; c != nil {
			c.ServerName = cmp.Or(names[attempt.Host], c.ServerName)
		}
	}
	if hasNames {
		named, err := a.parse()
		if err != nil {
			return nil, err
		}
		cfg.Password = named.Password
	}
	return cfg, nil
}
