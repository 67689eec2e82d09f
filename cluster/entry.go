package cluster

import (
	"time"

	"github.com/vatwork/vatwork/transport"
)

// NameHold is how long a member name stays reserved after its vat fails or leaves. The name is freed immediately if the
// vat has definitely stopped: it announced its departure, nothing listens at its gossip address, or another vat
// responds there. A live vat falsely reported as gone keeps its name as long as it responds. Names of plain vats aren't
// reserved, because those vats are unauthenticated.
const NameHold = 30 * time.Second

const (
	examinePause = 2 * time.Second // the shortest time between two examinations of a member
	rivalHold    = 5 * time.Minute // how long a rival stays listed after its last announcement
)

// State is the state of a member.
type State int

const (
	Alive    State = iota // a member, possibly suspected of failure
	Failed                // no longer responds
	Left                  // left gracefully
	Expelled              // see Node.Expel
	Refused               // uses another member's name: see Node.Accepted
)

var stateNames = []string{"alive", "failed", "left", "expelled", "refused"}

// String returns the state in lower case.
func (s State) String() string { return nameOf(stateNames, int(s), "state") }

// Member is this node's view of one vat in the cluster.
type Member struct {
	ID        transport.VatID
	Name      string
	Addresses []string // as last announced, whatever the state
	State     State
	Since     time.Time // when this node learned of State
}

// entry is a vat that has joined. Only its methods and those of directory change it.
type entry struct {
	*announcement
	state State     // Alive, Failed or Left
	since time.Time // when the state changed last, or holdName was called
	end   ending

	heard time.Time // when a vat that has left was last known to be running; may be zero

	// isEarly is true while memberlist still has another address for the name: see Node.joinEarly.
	isEarly bool

	rival    *rival    // the other vat that claimed the same name last, or nil
	examined time.Time // when Node.examine began last, or is due
}

// rival is the latest announcement of a vat that claims the name of another one. It never changes.
type rival struct {
	*announcement
	since, seen time.Time // of its first and latest claim
}

// ending says how a node knows that a vat has surely ended. The name of the vat is free then, even if memberlist still takes it for alive.
type ending int

const (
	notEnded    ending = iota // the vat may be alive, whatever its state
	foundEnded                // a visit has shown it
	saidGoodbye               // the vat itself has signed it
)

// absence returns how long ago a vat that isn't Alive was last known to be running.
func (e *entry) absence(now time.Time) time.Duration { return min(now.Sub(e.since), now.Sub(e.heard)) }

// conclude reports whether the vat has ended, judging by what a visit has found.
func (e *entry) conclude(found presence) (hasEnded bool) {
	// Nothing may listen there because only this node cannot reach the vat. So memberlist has to miss it, too.
	if found == leaving || found == replaced || found == vacant && e.state != Alive {
		e.end = max(e.end, foundEnded)
	}
	return e.end != notEnded
}

// sayGoodbye records that the vat itself has signed that it leaves.
func (e *entry) sayGoodbye() { e.end = saidGoodbye }

// reconsider makes the next visit decide again whether the vat has ended, if memberlist still takes it for alive.
func (e *entry) reconsider() {
	if e.state == Alive {
		e.end = notEnded
	}
}

// rivalAt returns the vat that claimed the name of e last, or nil if that was long ago.
func (e *entry) rivalAt(now time.Time) *announcement {
	if e.rival == nil || now.Sub(e.rival.seen) >= rivalHold {
		return nil
	}
	return e.rival.announcement
}

// dropRival forgets a rival that has ended, unless there has been a newer claim.
func (e *entry) dropRival(ended *announcement) {
	if e.rival != nil && e.rival.announcement == ended {
		e.rival = nil
	}
}

// scheduleExamination records that e will be examined after delay. It returns false within examinePause of the last examination.
func (e *entry) scheduleExamination(delay time.Duration, now time.Time) bool {
	if now.Sub(e.examined) < examinePause {
		return false
	}
	e.examined = now.Add(delay)
	return true
}
