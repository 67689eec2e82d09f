package postgres

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	"capnproto.org/go/capnp/v3/exc"

	"github.com/vatwork/vatwork/internal/private"
)

var errReplica = errors.New("the server is a replica")

// onReplica returns errReplica for a replica. Data read there may be old.
func onReplica(is bool) error {
	if is {
		return errReplica
	}
	return nil
}

// stateOf returns the SQLSTATE of an error, or "" if the error does not come from a server.
func stateOf(err error) string {
	answer, _ := errors.AsType[interface {
		error
		SQLState() string
	}](err)
	if answer == nil {
		return ""
	}
	return answer.SQLState()
}

// isBroken reports whether a statement has failed because its connection has ended. The server may still run it.
func isBroken(err error) bool {
	if isPermanent(err) {
		return false
	}
	state := stateOf(err)
	// A pooler returns class 08 when it has lost the server, and a server returns 57P when it stops.
	return state == "" && err != errReplica || strings.HasPrefix(state, "08") || strings.HasPrefix(state, "57P")
}

// isOfConnection reports whether a statement that has failed may succeed with another connection.
func isOfConnection(err error) bool {
	return isBroken(err) || err == errReplica || strings.HasPrefix(stateOf(err), "25") // a read-only or a failed transaction
}

// isConflict reports whether the server asks for another attempt, as it does if it makes all transactions serializable.
func isConflict(err error) bool { return stateOf(err) == "40001" }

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
	state := stateOf(err) // 42710 says that the type of a table exists: another node has just created it.
	return isMarked || isOfAddress || addressErrors.MatchString(err.Error()) || permanentStates.MatchString(state) && state != "42710"
}

// permanentStates matches these classes of PostgreSQL's error codes: unsupported features, wrong data, refused users, unknown databases and schemas,
// exceeded limits, and of class 42 what has nothing to do with tables that another node is creating.
var permanentStates = regexp.MustCompile(`^(0A|22|28|3D|3F|54|42[^P])`)

// addressErrors matches what pgx and lib/pq say about an address that they cannot read. They have no common type for it.
var addressErrors = regexp.MustCompile("^(cannot parse `|pq: wrong value for )|in connection (info )?string$")

// answered returns the error of a query on the entries. If the server could not be used, the error is disconnected: the caller may try again, and a write
// may have happened.
func answered(ctx context.Context, err error) error {
	if err == nil || err == errLost || ctx.Err() != nil {
		return err
	}
	if !isOfConnection(err) && stateOf(err) != "53300" { // too many connections
		return private.Error(err)
	}
	return &exc.Exception{Type: exc.Disconnected, Cause: fmt.Errorf("the database of saved objects is unavailable: %w", private.Error(err))}
}

// explain adds to err what to do about it.
func explain(err error) error {
	switch state := stateOf(err); {
	case err == errReplica, state == "25006":
		return fmt.Errorf("%w: the database has to be writable: if its address can lead to a replica, add target_session_attrs=read-write", err)
	case state == "26000", state == "42P05":
		return fmt.Errorf("%w: a pooler has moved a prepared statement: see Poolers in the documentation of saved/postgres", err)
	}
	return err
}
