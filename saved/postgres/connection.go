package postgres

import (
	"context"
	"database/sql"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// A connection is a connection of the pool. Its methods run statements like those of sql.Conn.
type connection struct {
	conn *sql.Conn

	// isInline is set for lib/pq, which sends a statement and its arguments in two steps. PgBouncer may give each step
	// to a different server connection, which then has no statement, or the statement of another client.
	isInline bool
}

func (c connection) queryRow(ctx context.Context, statement string, args ...any) *sql.Row {
	statement, args = c.bind(statement, args)
	return c.conn.QueryRowContext(ctx, statement, args...)
}

// query calls read for each row.
func (c connection) query(ctx context.Context, read func(*sql.Rows) error, statement string, args ...any) error {
	statement, args = c.bind(statement, args)
	rows, err := c.conn.QueryContext(ctx, statement, args...)
	if err != nil {
		return err
	}
	defer rows.Close()
	for rows.Next() {
		if err := read(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}

// change runs a statement, and reports whether it has changed a row.
func (c connection) change(ctx context.Context, statement string, args ...any) (bool, error) {
	statement, args = c.bind(statement, args)
	result, err := c.conn.ExecContext(ctx, statement, args...)
	if err != nil {
		return false, err
	}
	n, err := result.RowsAffected()
	return n > 0, err
}

func (c connection) exec(ctx context.Context, statement string, args ...any) error {
	_, err := c.change(ctx, statement, args...)
	return err
}

// asJSON returns rows as an argument for json_to_recordset. Drivers have no common way to send arrays.
func asJSON[T fence | bid](rows []T) string {
	text, _ := json.Marshal(rows) // It never fails for these types.
	return string(text)
}

var placeholder = regexp.MustCompile(`\$[0-9]+`)

// bind returns a statement and its arguments as the driver gets them. If the driver needs it, the arguments become part of the statement.
func (c connection) bind(statement string, args []any) (string, []any) {
	if !c.isInline || len(args) == 0 {
		return statement, args
	}
	return placeholder.ReplaceAllStringFunc(statement, func(p string) string {
		i, err := strconv.Atoi(p[1:])
		if err != nil || i < 1 || i > len(args) {
			panic("saved: PostgreSQL: a statement has no argument " + p)
		}
		return literal(args[i-1])
	}), nil
}

// escapes mean the same with any settings of the server. convert_from would, too, but its result has the collation "C", with
// which no index can be used.
var escapes = strings.NewReplacer(`'`, `\x27`, `\`, `\x5c`, "\x00", `\x00`)

// literal returns an argument in SQL.
func literal(arg any) string {
	switch x := arg.(type) {
	case int:
		return strconv.Itoa(x) + "::bigint"
	case int64:
		return strconv.FormatInt(x, 10) + "::bigint"
	case []byte:
		return "decode('" + hex.EncodeToString(x) + "', 'hex')"
	case string:
		if strings.ContainsAny(x, "'\\\x00") {
			return "E'" + escapes.Replace(x) + "'::text"
		}
		return "'" + x + "'::text"
	}
	panic(fmt.Sprintf("saved: PostgreSQL: an argument of type %T", arg))
}
