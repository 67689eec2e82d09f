package admitctx

// A Slot is embedded in transport.Config, for what only nodes set.
type Slot struct {
	// RefusesIntroduced tells peers not to introduce guests: see vatnet.Hello.
	RefusesIntroduced bool
}
