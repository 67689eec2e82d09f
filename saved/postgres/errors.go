package postgres

import (
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"regexp"
	"strings"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/base/errcode"
)

var (
	errLost    error = exc.New(exc.Disconnected, "", "the object may be at another node now")
	errReplica       = errors.New("the server is a replica")
)

// onReplica returns errReplica for a replica. Data read there may be old.
func onReplica(is bool) error {
	if is {
		return errReplica
	}
	return nil
}

// A sqlState is an error code of PostgreSQL. The names are those in appendix A of its manual.
type sqlState string

const (
	readOnlyTransaction        sqlState = "25006"
	inFailedTransaction        sqlState = "25P02"
	invalidStatementName       sqlState = "26000"
	invalidSchemaName          sqlState = "3F000"
	serializationFailure       sqlState = "40001"
	insufficientPrivilege      sqlState = "42501"
	duplicateObject            sqlState = "42710"
	undefinedFunction          sqlState = "42883"
	undefinedTable             sqlState = "42P01"
	duplicatePreparedStatement sqlState = "42P05"
	tooManyConnections         sqlState = "53300"
)

// Classes of codes, which begin with these characters.
const (
	connectionException     = "08"  // A pooler has lost the server.
	invalidTransactionState = "25"  // The transaction is read-only, or has failed.
	serverShutdown          = "57P" // The server stops, or is still starting.
)

func (s sqlState) isIn(class string) bool { return strings.HasPrefix(string(s), class) }

// isPermanent reports whether retrying is pointless.
func (s sqlState) isPermanent() bool {
	switch {
	case s.isIn("42P"), s == duplicateObject: // Another node may be creating the tables.
		return false
	case s.isIn("42"), s.isIn("28"): // missing rights or wrong statements; a refused user
		return true
	case s.isIn("3D"), s.isIn("3F"): // an unknown database; an unknown schema
		return true
	}
	return s.isIn("0A") || s.isIn("22") || s.isIn("54") // an unsupported feature; wrong data; an exceeded limit
}

// stateOf returns the code of an error, or "" if the error does not come from a server.
func stateOf(err error) sqlState {
	answer, _ := errors.AsType[interface {
		error
		SQLState() string
	}](err)
	if answer == nil {
		return ""
	}
	return sqlState(answer.SQLState())
}

// isBroken reports whether a statement has failed because its connection has ended. The server may still run it.
func isBroken(err error) bool {
	if isPermanent(err) || errors.Is(err, errReplica) {
		return false
	}
	state := stateOf(err)
	return state == "" || state.isIn(connectionException) || state.isIn(serverShutdown)
}

// isOfConnection reports whether a statement that has failed may succeed with another connection.
func isOfConnection(err error) bool {
	return isBroken(err) || errors.Is(err, errReplica) || stateOf(err).isIn(invalidTransactionState)
}

// isConflict reports whether the server asks for another attempt, as it does if it makes all transactions serializable.
func isConflict(err error) bool { return stateOf(err) == serializationFailure }

// A permanent error does not go away by waiting.
type permanent struct{ error }

func (e permanent) Unwrap() error { return e.error }

// isPermanent reports whether it is useless to try again later. Many servers lock an account after a few wrong passwords.
func isPermanent(err error) bool {
	if err == nil {
		return false
	}
	_, isMarked := errors.AsType[permanent](err)
	_, isOfAddress := errors.AsType[*url.Error](err)
	return isMarked || isOfAddress || addressErrors.MatchString(err.Error()) || stateOf(err).isPermanent() ||
		stateOf(err) != "" && loginErrors.MatchString(err.Error())
}

// loginErrors matches how poolers refuse a login. Only the text tells: PgBouncer has one code for all of its errors.
var loginErrors = regexp.MustCompile(`(?i)authentication failed|wrong password|no such (user|database)|login rejected`)

// addressErrors matches what pgx and lib/pq say about an address that they cannot read. Only the text tells, because this package imports no driver. If a
// driver changes the text, the error is merely reported later, after Options.Takeover.
var addressErrors = regexp.MustCompile("^(cannot parse `|pq: wrong value for |" + noTLS + ")|in connection (info )?string$")

// noTLS is what lib/pq says about a server without TLS, which it requires by default.
const noTLS = "pq: SSL is not enabled on the server"

// forCaller returns the error of a query on the entries, as callers of objects get it. If the server could not be used, the error is disconnected: the
// caller may try again, and a write may have happened.
func forCaller(err error) error {
	switch {
	case err == nil, errors.Is(err, errLost):
		return err
	case isOfConnection(err), stateOf(err) == tooManyConnections:
		return &exc.Exception{Type: exc.Disconnected, Cause: fmt.Errorf("the database of saved objects is unavailable: %w", errcode.Private(err))}
	}
	return errcode.Private(err)
}

// isClosed reports whether err says only that an established connection has ended.
func isClosed(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		return op.Op == "read" || op.Op == "write"
	}
	return errors.Is(err, driver.ErrBadConn) || errors.Is(err, sql.ErrConnDone) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}

// explain adds to err what to do about it.
func explain(err error) error {
	switch state := stateOf(err); {
	case errors.Is(err, errReplica), state == readOnlyTransaction:
		return fmt.Errorf("%w: the database has to be writable: if its address can lead to a replica, add target_session_attrs=read-write", err)
	case state == invalidStatementName, state == duplicatePreparedStatement:
		return fmt.Errorf("%w: a pooler has moved a prepared statement: see Poolers in the documentation of saved/postgres", err)
	case isClosed(err): // lib/pq drops the server's last message.
		return fmt.Errorf("the connection to the database was closed (%w): the log of the server or pooler says why, "+
			"such as a restart, a timeout or pg_terminate_backend", err)
	case err != nil && strings.Contains(err.Error(), noTLS):
		return fmt.Errorf("%w: to connect without TLS, add sslmode=disable to the address", err)
	}
	return err
}
