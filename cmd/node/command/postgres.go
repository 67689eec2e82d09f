package command

import (
	"cmp"
	"context"
	"crypto/tls"
	"database/sql"
	"fmt"
	"net"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
)

// openPostgres returns a pool for the address of --postgres. The environment and service files can complete an
// address, and it can list several hosts, so only a connection shows where it leads. Before the pool first uses a
// server, it passes a description of the database to report.
func openPostgres(address string, report func(database string)) (*sql.DB, error) {
	cfg, err := postgresConfig(address)
	if err != nil {
		return nil, fmt.Errorf("--postgres: %w", err)
	}
	var mu sync.Mutex            // guards the variables below, and serializes report
	names := map[string]string{} // of hosts, by IP address
	var reported string

	lookUp := cfg.LookupFunc
	cfg.LookupFunc = func(ctx context.Context, host string) ([]string, error) {
		ips, err := lookUp(ctx, host)
		mu.Lock()
		defer mu.Unlock()
		for _, ip := range ips {
			names[ip] = host
		}
		return ips, err
	}
	cfg.AfterConnect = func(_ context.Context, c *pgconn.PgConn) error {
		mu.Lock()
		defer mu.Unlock()
		server := c.Conn().RemoteAddr().String()
		if ip, port, err := net.SplitHostPort(server); err == nil {
			server = net.JoinHostPort(cmp.Or(names[ip], ip), port)
			if _, isTLS := c.Conn().(*tls.Conn); !isTLS {
				server += ", without TLS"
			}
		}
		if server != reported {
			reported = server
			report(fmt.Sprintf("the database %q at %s", cmp.Or(cfg.Database, cfg.User), server))
		}
		return nil
	}
	return sql.OpenDB(postgresConnector{cfg}), nil
}
