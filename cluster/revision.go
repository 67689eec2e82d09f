package cluster

import (
	"time"

	"github.com/vatwork/vatwork/internal/api/revision"
)

// revisionHold is how long the revision of a failed member still counts. The member may only be slow or restarting, but
// one that is gone for good must not hold back the others forever.
const revisionHold = 10 * time.Minute

type revisionSource = revision.Source // embedded under an unexported name

func (n *Node) lowestRevision() revision.Number {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.dir.lowestRevision(time.Now())
}

func (d *directory) lowestRevision(now time.Time) revision.Number {
	lowest := revision.Current
	for _, e := range d.names {
		if e.revision < lowest && !d.expelled(e.id) && (e.state == Alive || e.state == Failed && now.Sub(e.since) < revisionHold) {
			lowest = e.revision
		}
	}
	return lowest
}
