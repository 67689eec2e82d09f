// Package lightactors makes actor systems start in microseconds, for tests that make thousands of vats. Import it for that effect:
//
//	import _ "github.com/vatwork/vatwork/internal/testutil/lightactors"
//
// It sets a variable of package concurrent-map, which counts for the whole program. So only tests may import it.
package lightactors

import cmap "github.com/orcaman/concurrent-map"

func init() { cmap.SHARD_COUNT = 1 }
