// TestHostsFailOver adds this file to its own build of the tests.

package cluster

import _ "github.com/jackc/pgx/v5/stdlib"
