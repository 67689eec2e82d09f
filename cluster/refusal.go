package cluster

import (
	"fmt"

	"github.com/vatwork/vatwork/transport"
)

// Cause says why an announcement was refused.
type Cause int

const (
	causeMalformed      Cause = iota // the metadata isn't an announcement, or exceeds a limit
	causeWrongNamespace              // a plain ID in a cluster that uses keys, or vice versa
	causeForged                      // the signature isn't the vat's
	causeStale                       // the vat has a newer announcement, or another one with the same number
	causeNameTaken                   // another vat has the member name
	causeFull                        // the directory has no room for another vat
	causeExpelled                    // see Node.Expel
	causeDisplaced                   // this node has the gossip address, so the vat is gone
)

var causeNames = []string{
	"malformed", "wrong name space", "forged", "stale", "name taken", "directory full", "expelled", "displaced",
}

// String returns the cause in lower case, for logs.
func (c Cause) String() string { return nameOf(causeNames, int(c), "cause") }

// nameOf returns the name of a constant. kind stands before the number of an unknown one.
func nameOf(names []string, i int, kind string) string {
	if i < 0 || i >= len(names) {
		return fmt.Sprintf("%s %d", kind, i)
	}
	return names[i]
}

// isFault reports whether somebody has to act. The other causes are normal while members start and stop, except for
// two live vats with the same name, which have their own warning.
func (c Cause) isFault() bool {
	switch c {
	case causeMalformed, causeWrongNamespace, causeForged, causeFull:
		return true
	}
	return false
}

// A refusalError is an announcement that the directory does not accept.
type refusalError struct {
	Cause  Cause
	Name   string          // the member name
	ID     transport.VatID // the vat that it claims to be, "" if the announcement is malformed
	Detail string
}

// Error implements error. It quotes the name, which a malicious member may have chosen.
func (r *refusalError) Error() string {
	return fmt.Sprintf("cluster: announcement of %.100q (vat %s) refused: %s: %s", r.Name, r.ID.Short(), r.Cause, r.Detail)
}
