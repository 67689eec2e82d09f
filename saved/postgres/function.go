package postgres

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
)

// A function is a statement that takes longer to plan than to run. The server keeps the plans of a function, with any
// driver, and behind any pooler. Nodes of several versions share the database: if a function changes, it needs another
// name.
type function struct {
	name       string
	parameters string // types, separated by ", "
	results    string
	settings   string // keep the plan good while the tables grow
	statement  string
}

func (f *function) definition() string {
	return `(` + f.parameters + `) RETURNS TABLE (` + f.results + `) LANGUAGE plpgsql
	` + f.settings + ` AS $$ BEGIN RETURN QUERY ` + f.statement + `; END $$`
}

// lookUpFunction returns a function's name in the schema of the tables, whether the user may create it there, and
// whether the user should call it: null if there is none. The function runs with the caller's rights, so it has to
// belong to the user, or to the tables' owner, whose triggers the user runs anyway.
const lookUpFunction = `
SELECT format('%s.%s', relnamespace::regnamespace, $1::text), has_schema_privilege(relnamespace, 'CREATE'), (
	SELECT has_function_privilege(p.oid, 'EXECUTE') AND (proowner = relowner OR pg_get_userbyid(proowner) = current_user)
	FROM pg_proc p WHERE pronamespace = relnamespace AND proname = $1::text AND oidvectortypes(proargtypes) = $2
) FROM pg_class WHERE oid = 'vatwork_entries'::regclass`

// find returns the statement that calls f, or f's own statement if the user has to do without the function. It creates
// the function if that is missing and the user may.
func (f *function) find(ctx context.Context, c connection) (statement string, err error) {
	for isFirst := true; ; isFirst = false {
		var name string
		var mayCreate bool
		var isUsable sql.NullBool
		switch err := c.queryRow(ctx, lookUpFunction, f.name, f.parameters).Scan(&name, &mayCreate, &isUsable); {
		case err != nil, strings.Contains(name, "$"): // connection.bind could take it for a placeholder.
			return f.statement, err
		case isUsable.Bool:
			arguments := strings.Split(f.parameters, ", ")
			for i, typ := range arguments {
				arguments[i] = fmt.Sprintf("$%d::%s", i+1, typ)
			}
			return `SELECT * FROM ` + name + `(` + strings.Join(arguments, ", ") + `)`, nil
		case isUsable.Valid || !mayCreate || !isFirst:
			return f.statement, nil
		}
		// The server may refuse it, and another node may be faster. The second lookup tells.
		if err := c.exec(ctx, `CREATE FUNCTION `+name+f.definition()); err != nil && isOfConnection(err) {
			return "", err
		}
	}
}

// findFunctions lets call use the given functions, where possible.
func (d *Database) findFunctions(ctx context.Context, c connection, all ...*function) error {
	for _, f := range all {
		statement, err := f.find(ctx, c)
		if err != nil {
			return err
		}
		d.statements.Store(f, statement)
	}
	return nil
}

// call is like connection.query for a function's statement.
func (d *Database) call(ctx context.Context, c connection, read func(*sql.Rows) error, f *function, args ...any) error {
	if statement, isFound := d.statements.Load(f); isFound && statement != f.statement {
		err := c.query(ctx, read, statement.(string), args...)
		if state := stateOf(err); state != undefinedFunction && state != insufficientPrivilege && state != invalidSchemaName {
			return err
		}
		d.statements.Delete(f) // Somebody has removed the function, or the right to call it.
	}
	return c.query(ctx, read, f.statement, args...)
}
