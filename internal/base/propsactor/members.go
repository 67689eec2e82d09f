package propsactor

import "sync"

// Members has the members of all Actors in one vat, and records the messages that the vat's stop drops. All its methods are safe
// for concurrent use.
type Members struct {
	byPath      sync.Map // maps each member's path to the *Member, until it has terminated
	interrupted sync.Map // maps the ID of each member that the vat's stop has interrupted to the *Member

	mu      sync.Mutex
	dropped map[loss]int // messages
}

// At returns the member with a path in the vat's tree, or nil.
func (ms *Members) At(path string) *Member {
	found, _ := ms.byPath.Load(path)
	if m, ok := found.(*Member); ok && m.isRegistered() {
		return m
	}
	return nil
}
