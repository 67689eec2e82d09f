package command

import (
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/lib/pq"
)

// openPostgres returns a pool for the address of --postgres. Errors don't quote the address, which may have a password.
func openPostgres(address string) (*sql.DB, error) {
	cfg, err := postgresConfig(address)
	if err != nil {
		return nil, fmt.Errorf("--postgres: %w", err)
	}
	connector, err := pq.NewConnectorConfig(cfg)
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(connector), nil
}

var errPostgresAddress = errors.New("want an address such as postgres://chat@db.example.com/chat, with special characters percent-encoded")

// postgresSockets is where psql looks for a server's socket on Linux.
var postgresSockets = "/var/run/postgresql"

// postgresConfig reads an address as psql does. lib/pq alone has other defaults, and understands fewer forms.
func postgresConfig(address string) (cfg pq.Config, err error) {
	if address, err = postgresKeywords(address); err != nil {
		return cfg, err
	}
	if cfg, err = pq.NewConfig(address); err != nil {
		if !strings.HasPrefix(err.Error(), "pq: ") { // Syntax errors quote the address.
			err = errPostgresAddress
		}
		return cfg, err
	}
	if err := dropClientParameters(&cfg); err != nil {
		return cfg, err
	}
	// psql's default is prefer. But lib/pq then falls back to cleartext after any TLS error, which would make certificates pointless.
	home, _ := os.UserHomeDir()
	_, noRoots := os.Stat(filepath.Join(home, ".postgresql", "root.crt"))
	if cfg.SSLMode == "" && cfg.SSLRootCert == "" && cfg.SSLCert == "" && noRoots != nil && cfg.SSLNegotiation != pq.SSLNegotiationDirect {
		cfg.SSLMode = pq.SSLModePrefer
	}
	// Without a host, psql uses the local socket, and lib/pq uses localhost. Try both.
	if probe, err := pq.NewConfig("host=- " + address); err == nil && probe.Host == "-" && os.Getenv("PGHOST") == "" && !cfg.Hostaddr.IsValid() {
		if _, err := os.Stat(filepath.Join(postgresSockets, fmt.Sprint(".s.PGSQL.", cfg.Port))); err == nil {
			cfg.Host, cfg.Multi = postgresSockets, []pq.ConfigMultihost{{Host: cfg.Host, Port: cfg.Port}}
		}
	}
	return cfg, nil
}

var (
	postgresURL  = regexp.MustCompile(`(?s)^postgres(?:ql)?://(?:([^:/?]*)(?::([^/]*))?@)?([^/?]*)(?:/([^?]*))?(?:\?(.*))?$`)
	postgresHost = regexp.MustCompile(`^(?:\[([^\]]*)\]|([^:]*))(?::([0-9]*))?$`)
)

// postgresKeywords converts a URL or a database name to the form "host=db dbname=chat". Unlike net/url, it accepts several hosts
// with their own ports, and a socket directory as the host.
func postgresKeywords(address string) (string, error) {
	var pairs []string
	var invalid error
	add := func(key, escaped string, unescape func(string) (string, error)) {
		if value, err := unescape(escaped); err != nil {
			invalid = errPostgresAddress
		} else if strings.Trim(value, ",") != "" {
			pairs = append(pairs, key+"='"+strings.NewReplacer(`\`, `\\`, `'`, `\'`).Replace(value)+"'")
		}
	}
	parts := postgresURL.FindStringSubmatch(address)
	switch {
	case parts != nil:
	case strings.Contains(address, "://") && !strings.Contains(strings.Split(address, "://")[0], "="):
		return "", errPostgresAddress
	case strings.Contains(address, "="):
		return address, nil
	case strings.ContainsAny(address, ":@/"): // rather a URL without its scheme than the name of a database
		return "", errPostgresAddress
	default:
		add("dbname", url.PathEscape(address), url.PathUnescape)
		return strings.Join(pairs, " "), nil
	}
	var hosts, ports []string
	for at := range strings.SplitSeq(parts[3], ",") {
		host := postgresHost.FindStringSubmatch(at)
		if host == nil {
			return "", errPostgresAddress
		}
		hosts, ports = append(hosts, host[1]+host[2]), append(ports, host[3])
	}
	if ports[0] == "" && strings.Join(ports, "") != "" {
		ports[0] = "5432" // lib/pq has this default for the other hosts only.
	}
	for _, p := range [][2]string{
		{"user", parts[1]}, {"password", parts[2]}, {"host", strings.Join(hosts, ",")}, {"port", strings.Join(ports, ",")}, {"dbname", parts[4]},
	} {
		add(p[0], p[1], url.PathUnescape)
	}
	for parameter := range strings.SplitSeq(parts[5], "&") {
		key, value, _ := strings.Cut(parameter, "=")
		if key == "ssl" && value == "true" {
			key, value = "sslmode", "require"
		}
		add(key, value, url.QueryUnescape)
	}
	return strings.Join(pairs, " "), invalid
}

// tuningParameter matches the parameters of libpq and pgx that don't matter for one command.
var tuningParameter = regexp.MustCompile(
	`^(keepalives.*|tcp_user_timeout|sslcompression|gsslib|gssdelegation|default_query_exec_mode|(statement|description)_cache_capacity|pool_.*)$`)

// securityParameters lists the protections that lib/pq lacks, with the values that don't demand them.
var securityParameters = map[string][]string{
	"channel_binding": {"disable", "prefer"}, "gssencmode": {"disable", "prefer"}, "sslcertmode": {"allow"},
	"require_auth": nil, "requirepeer": nil, "sslcrl": nil, "sslcrldir": nil, "sslpassword": nil,
}

// dropClientParameters removes parameters that are meant for other drivers. lib/pq would send them to the server, which refuses them.
func dropClientParameters(cfg *pq.Config) error {
	for key, value := range cfg.Runtime {
		optional, isSecurity := securityParameters[key]
		if isSecurity && !slices.Contains(optional, value) {
			return fmt.Errorf("%s is not supported: remove it, and authenticate the server with sslmode=verify-full", key)
		}
		if isSecurity || tuningParameter.MatchString(key) {
			delete(cfg.Runtime, key)
		}
	}
	return nil
}
