package command

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
)

// A postgresConnector applies target_session_attrs as psql does. If a server is of the wrong kind, pgconn would log in
// there again without TLS, and with prefer-standby it would settle for that last attempt.
type postgresConnector struct{ cfg *pgx.ConnConfig }

func (postgresConnector) Driver() driver.Driver { return stdlib.GetDefaultDriver() }

func (c postgresConnector) Connect(ctx context.Context) (driver.Conn, error) {
	if c.cfg.ValidateConnect == nil {
		return stdlib.GetConnector(*c.cfg).Connect(ctx)
	}
	var rejected sync.Map // by address. A connection also dials on other goroutines, to cancel statements.
	acceptsAny, cfg := false, *c.cfg
	cfg.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		if _, isRejected := rejected.Load(address); isRejected {
			return nil, fmt.Errorf("%s doesn't match target_session_attrs", address)
		}
		return c.cfg.DialFunc(ctx, network, address)
	}
	cfg.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		err := c.cfg.ValidateConnect(ctx, conn)
		if err != nil {
			rejected.Store(conn.Conn().RemoteAddr().String(), true)
		}
		if notPreferred, ok := errors.AsType[*pgconn.NotPreferredError](err); ok {
			acceptsAny = true
			return notPreferred.Unwrap()
		}
		return err
	}
	conn, err := stdlib.GetConnector(cfg).Connect(ctx)
	if err == nil || !acceptsAny {
		return conn, err
	}
	cfg.DialFunc, cfg.ValidateConnect = c.cfg.DialFunc, nil
	return stdlib.GetConnector(cfg).Connect(ctx)
}
