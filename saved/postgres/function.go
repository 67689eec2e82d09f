package postgres

import (
	"context"
	"database/sql"
	"strings"
)

// The server needs longer to plan writeParts than to run it. It keeps the plans of a function, with any driver, and
// behind any pooler. Without sequential scans, a plan stays good while the tables grow. Nodes of several versions share
// the database: if the function changes, it needs another name.
const functionName = "vatwork_write_4"

var functionDefinition = `(text) RETURNS TABLE (changed text, epoch bigint, txid bigint, has_standbys bool) LANGUAGE plpgsql
	SET enable_seqscan = off AS $$ BEGIN RETURN QUERY ` + writeParts + `; END $$`

// lookUpFunction returns the function's name in the schema of the tables, whether the user may create it there, and
// whether the user should call it: null if there is none. The function runs with the caller's rights, so it has to
// belong to the user, or to the tables' owner, whose triggers the user runs anyway.
const lookUpFunction = `
SELECT format('%s.` + functionName + `', relnamespace::regnamespace), has_schema_privilege(relnamespace, 'CREATE'), (
	SELECT has_function_privilege(p.oid, 'EXECUTE') AND (proowner = relowner OR pg_get_userbyid(proowner) = current_user)
	FROM pg_proc p WHERE pronamespace = relnamespace AND proname = '` + functionName + `' AND oidvectortypes(proargtypes) = 'text'
) FROM pg_class WHERE oid = 'vatwork_entries'::regclass`

// findFunction returns the statement that calls the function, or nil if writes have to do without it. It creates the
// function if that is missing and the user may.
func findFunction(ctx context.Context, c connection) (call *string, err error) {
	for isFirst := true; ; isFirst = false {
		var name string
		var mayCreate bool
		var isUsable sql.NullBool
		switch err := c.queryRow(ctx, lookUpFunction).Scan(&name, &mayCreate, &isUsable); {
		case err != nil, strings.Contains(name, "$"): // connection.bind could take it for a placeholder.
			return nil, err
		case isUsable.Bool:
			return new(`SELECT * FROM ` + name + `($1::text)`), nil
		case isUsable.Valid || !mayCreate || !isFirst:
			return nil, nil
		}
		// The server may refuse it, and another node may be faster. The second lookup tells.
		if err := c.exec(ctx, `CREATE FUNCTION `+name+functionDefinition); err != nil && isOfConnection(err) {
			return nil, err
		}
	}
}
