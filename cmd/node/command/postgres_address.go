package command

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

var errPostgresAddress = errors.New("want an address such as postgres://chat@db.example.com/chat, with special characters percent-encoded")

// postgresConfig has pgx parse an address, and merge it with the environment and the service file. It refuses the
// parameters of libpq that pgx ignores, if they choose or protect the connection. Errors don't quote the address, which
// may contain a password.
func postgresConfig(address string) (*pgx.ConnConfig, error) {
	cfg, err := parsePostgres(address)
	if err == nil && slices.ContainsFunc(attempts(cfg), hasRootCertificate) && os.Getenv("PGSSLMODE") == "" {
		// The default mode, prefer, would send the password to a server that the root certificate doesn't vouch for. The
		// variable is pgx's only way to set a default that the address and the service file still override.
		os.Setenv("PGSSLMODE", "verify-ca")
		defer os.Unsetenv("PGSSLMODE")
		cfg, err = parsePostgres(address)
	}
	if err != nil {
		return nil, err
	}
	for _, p := range unsupportedParameters {
		if value := cmp.Or(cfg.RuntimeParams[p.key], os.Getenv(p.variable)); value != "" && !slices.Contains(p.off, value) {
			return nil, fmt.Errorf("%s (%s) is not supported: remove it, and %s", p.key, p.variable, p.instead)
		}
		delete(cfg.RuntimeParams, p.key)
	}
	maps.DeleteFunc(cfg.RuntimeParams, func(key, _ string) bool { return tuningParameter.MatchString(key) })
	cfg.RuntimeParams["client_encoding"] = "UTF8"
	cfg.DefaultQueryExecMode = pgx.QueryExecModeExec // Only this mode works behind every pooler.
	return cfg, nil
}

// choosesServer reports whether target_session_attrs selects a type of server for an address. Only then is a replica the user's choice.
func choosesServer(address string) bool {
	cfg, err := parsePostgres(address)
	return err == nil && cfg.ValidateConnect != nil
}

// parsePostgres is pgx.ParseConfig, with errors that quote no part of the address.
func parsePostgres(address string) (*pgx.ConnConfig, error) {
	cfg, err := pgx.ParseConfig(address)
	if wrong, ok := errors.AsType[*pgconn.ParseConfigError](err); ok {
		wrong.ConnString = ""
		reason := strings.TrimPrefix(wrong.Error(), "cannot parse ``: ")
		switch {
		case strings.HasPrefix(reason, "failed to parse as"), reason == "invalid port":
			return nil, errPostgresAddress
		case strings.HasPrefix(reason, "failed to read service"):
			reason += ". The service must be in PGSERVICEFILE or ~/.pg_service.conf, in UTF-8 without a byte order mark"
		}
		return nil, errors.New(reason)
	} else if err != nil {
		return nil, err
	}
	// These are parts of a password, which a later error would quote: the rest after an "@", or a URL of another scheme.
	isURL := func(key string) bool { return strings.Contains(key, "://") }
	if strings.LastIndex(cfg.Host, "@") > 0 || slices.ContainsFunc(slices.Collect(maps.Keys(cfg.RuntimeParams)), isURL) {
		return nil, errPostgresAddress
	}
	return cfg, nil
}

const useVerifyFull = "authenticate the server with sslmode=verify-full"

// unsupportedParameters lists the parameters of libpq that pgx lacks, with the values that demand nothing of it.
var unsupportedParameters = []struct {
	key, variable string
	off           []string
	instead       string
}{
	{"hostaddr", "PGHOSTADDR", nil, "name the server in host"},
	{"requiressl", "PGREQUIRESSL", []string{"0"}, "set sslmode=require"},
	{"ssl_min_protocol_version", "PGSSLMINPROTOCOLVERSION", []string{"TLSv1", "TLSv1.1", "TLSv1.2"}, "set it at the server"},
	{"ssl_max_protocol_version", "PGSSLMAXPROTOCOLVERSION", []string{"TLSv1.3"}, "set it at the server"},
	{"gssencmode", "PGGSSENCMODE", []string{"disable", "prefer"}, useVerifyFull},
	{"requirepeer", "PGREQUIREPEER", nil, useVerifyFull},
	{"sslcrl", "PGSSLCRL", nil, useVerifyFull},
	{"sslcrldir", "PGSSLCRLDIR", nil, useVerifyFull},
}

// tuningParameter matches the parameters of libpq, lib/pq and pgxpool that don't matter for one command. pgx would send
// them to the server, which refuses them.
var tuningParameter = regexp.MustCompile(`^(sslcompression|sslkeylogfile|gss(lib|delegation)|keepalives.*|tcp_user_timeout|` +
	`fallback_application_name|load_balance_hosts|binary_parameters|disable_prepared_binary_result|pool_.*)$`)

// attempts returns the connection attempts of cfg in order: one for each host, or two if TLS is optional.
func attempts(cfg *pgx.ConnConfig) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: cfg.Host, Port: cfg.Port, TLSConfig: cfg.TLSConfig}}, cfg.Fallbacks...)
}

func hasRootCertificate(a *pgconn.FallbackConfig) bool {
	return a.TLSConfig != nil && a.TLSConfig.RootCAs != nil
}
