// Package revision tells whether all members of a cluster understand a data format.
//
// Peers negotiate protocol features per connection. That doesn't cover data that a program carries from one node to
// another, such as a feed cursor. So each member announces a revision by gossip, and nodes produce such data only in
// formats that the lowest revision understands.
package revision

// A Number is a revision. Versions that announce none have 0.
type Number uint8

const (
	Stamps  Number = 1 // accepts feed cursors with stamps
	Current        = Stamps
)

// A Source knows the lowest revision in a cluster. cluster.Node embeds it.
type Source struct{ lowest func() Number }

// NewSource returns a Source that calls lowest.
func NewSource(lowest func() Number) Source { return Source{lowest} }

func (s *Source) source() *Source { return s }

// Lowest returns the lowest revision among the members that a *cluster.Node knows.
func Lowest(node interface{ source() *Source }) Number { return node.source().lowest() }
