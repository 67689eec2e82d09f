package trace

import (
	"fmt"
	"time"
)

// Event is a message that one vat has sent or received, at the time At. T and At of Line are not
// set.
type Event struct {
	Out  bool      `json:"out"` // Line.From sent the message; otherwise Line.To received it
	At   time.Time `json:"at"`
	Line Line      `json:"line"`
}

// Message is a message of the exchange, joined from the events of its two ends.
type Message struct {
	Line
	// Row orders concurrent messages. It can be the row of a table that describes the protocol.
	// Rows above zero are printed. Pair leaves it zero.
	Row int

	number int          // of the message on its link, from 1
	known  map[link]int // how many messages the sender had received on each link
	before int          // the lowest Row among this message and the later ones on the same link
}

// link is one direction between two vats.
type link struct{ from, to string }

func (l Line) link() link { return link{l.From, l.To} }

// A MismatchError says that the events do not describe one exchange.
type MismatchError struct {
	From, To string // the link
	Index    int    // of the message on that link, from 0
	Problem  string
}

func (e *MismatchError) Error() string {
	return fmt.Sprintf("trace: message %d from %s to %s: %s", e.Index, e.From, e.To, e.Problem)
}
