package cluster

import (
	"time"

	"github.com/vatwork/vatwork/internal/osutil/machine"
)

// maxSkew is how far two members' clocks may differ without a warning. It is well above the time that an exchange may take.
const maxSkew = time.Minute

// A clockReading is a member's time of day when it sent a full exchange.
type clockReading struct {
	name string
	at   time.Time
}

func (n *Node) wallClock() time.Time { return machine.Now(n.cfg.machine) }

// compareClock logs a member whose clock differs widely from this node's. The difference is rounded, so that the next
// warning counts as a repetition.
func (n *Node) compareClock(other *clockReading) {
	if ahead := other.at.Sub(n.wallClock()); ahead.Abs() > max(maxSkew, 2*n.cfg.Timing.StreamTimeout) {
		n.logger.Warn("cluster: a member's clock differs from this node's: synchronize both, or reminders and expiries come at the wrong time",
			"member", other.name, "ahead", ahead.Round(time.Minute))
	}
}
