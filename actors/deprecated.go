package actors

import "github.com/vatwork/vatwork/internal/syncutil/pool"

// Deprecated: These types were exported by mistake, and programs have no use for them.
type (
	// Runners run functions on goroutines, and keep some of the goroutines for later functions.
	Runners = pool.Runners
	// A Teller is a context that notifies an Ender when it is done.
	Teller interface {
		OnEnd(x Ender)
		OffEnd(x Ender)
	}
	// An Ender is notified that a context is done.
	Ender interface{ Ended() }
)
