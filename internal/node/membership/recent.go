package membership

import (
	"slices"
	"time"

	"github.com/vatwork/vatwork/cluster"
)

const countedFor = 12 * time.Hour // how long a member that has failed or left is counted and waited for; beyond: it is only listed

// Recent removes the members that failed or left long ago. Those stay listed only so that operators can expel them.
func Recent(members []cluster.Member) []cluster.Member {
	return slices.DeleteFunc(members, func(m cluster.Member) bool {
		return (m.State == cluster.Failed || m.State == cluster.Left) && time.Since(m.Since) >= countedFor
	})
}
